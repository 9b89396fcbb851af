"""Decodes the start of a message, whose atoms can refer to its distribution header."""

from __future__ import annotations

from contextlib import suppress
from struct import Struct as Layout
from typing import Final

from masterless.adapters.erlang.dist.terms import (
    U32,
    Atom,
    Map,
    Opaque,
    Term,
    TermError,
    TermReader,
)

TERMS_MAX: Final = 150
"""Maximum number of terms that are decoded in one message, including nested terms."""
BYTES_MAX: Final = 4_096
"""The part of a message that is decoded."""
SEARCHED_TERMS_MAX: Final = 1_000
"""Maximum number of elements that the search for the names of structs reads in one message."""
STRUCT_DEPTH_MAX: Final = 3
"""The deepest nesting at which a struct can be a message's tag, as in a call's tuple."""
STRUCT_KEY: Final = Atom("__struct__")
ATOM_CACHE_REF, BINARY = 82, 109
ELIDED: Final = Opaque(b"")
"""The placeholder for a term that wasn't decoded."""


class LongBinary(Opaque, frozen=True):
    """A binary of which only the size is known."""

    size: int


class _StructSearch(TermReader):
    """A reader that passes over the values of a map, in order to find its key `__struct__`."""

    def __init__(self, data: bytes, atoms: list[Atom]) -> None:
        super().__init__(data)
        self._atoms = atoms

    def find_name(self, start: int) -> Atom | None:
        """Return the struct's name, if the map whose size is at `start` is a struct."""
        if STRUCT_KEY not in self._atoms and STRUCT_KEY.encode() not in self.data:
            return None
        self.at = start
        with suppress(TermError, IndexError):
            for _ in range(self.read_length(U32, 2)):
                key, value = self.read_term(0), self.read_term(0)
                if key == STRUCT_KEY and isinstance(value, Atom):
                    return value
        return None

    def read_term(self, depth: int) -> Term:
        if self.data[self.at] == ATOM_CACHE_REF:
            self.at += 2
            return self._atoms[self.data[self.at - 1]]
        return super().read_term(depth)

    def read_length(self, layout: Layout, min_item_size: int) -> int:
        length = super().read_length(layout, min_item_size)
        if self.parts > SEARCHED_TERMS_MAX:
            raise TermError("the struct has too many elements")
        return length


class PrefixReader(TermReader):
    """A reader that returns `ELIDED` for the first term that it can't read, and for all later ones."""

    def __init__(self, data: bytes, atoms: list[Atom]) -> None:
        super().__init__(data[:BYTES_MAX])
        self._atoms = atoms
        self._terms_left = TERMS_MAX
        self._search = _StructSearch(data, atoms)

    def read_term(self, depth: int) -> Term:
        if self._terms_left <= 0:
            return ELIDED
        self._terms_left -= 1
        start = self.at
        try:
            if self.data[start] == ATOM_CACHE_REF:
                self.at += 2
                return self._atoms[self.data[start + 1]]
            return super().read_term(depth)
        except (TermError, IndexError):
            self._terms_left = 0
        if start + 5 <= len(self.data) and self.data[start] == BINARY:
            return LongBinary(b"", U32.unpack_from(self.data, start + 1)[0])
        return ELIDED

    def read_map(self, depth: int) -> Term:
        """Read a map, and keep a struct's name. Since OTP 26, other keys can precede `__struct__`."""
        start = self.at
        term = super().read_map(depth)
        is_cut_off = self._terms_left <= 0 and depth <= STRUCT_DEPTH_MAX
        if not is_cut_off or not isinstance(term, Map):
            return term
        has_name = any(key == STRUCT_KEY and value is not ELIDED for key, value in term.pairs)
        name = None if has_name else self._search.find_name(start)
        return Map(((STRUCT_KEY, name), *term.pairs)) if name else term

    def read_length(self, layout: Layout, min_item_size: int) -> int:
        del min_item_size
        return min(self.read_int(layout), TERMS_MAX)
