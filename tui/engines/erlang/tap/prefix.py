"""Decodes the start of a message, whose atoms can refer to its distribution header."""

from __future__ import annotations

from struct import Struct as Layout
from typing import Final

from tui.engines.erlang.dist.terms import U32, Atom, Opaque, Term, TermError, TermReader

TERMS_MAX: Final = 150
"""Maximum number of terms that are decoded in one message, including nested terms."""
ATOM_CACHE_REF, BINARY = 82, 109
ELIDED: Final = Opaque(b"")
"""The placeholder for a term that wasn't decoded."""


class LongBinary(Opaque, frozen=True):
    """A binary of which only the size is known."""

    size: int


class PrefixReader(TermReader):
    """A reader that returns `ELIDED` for the first term that it can't read, and for all later ones."""

    def __init__(self, data: bytes, atoms: list[Atom]) -> None:
        super().__init__(data)
        self._atoms = atoms
        self._terms_left = TERMS_MAX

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

    def read_length(self, layout: Layout, min_item_size: int) -> int:
        del min_item_size
        return min(self.read_int(layout), TERMS_MAX)
