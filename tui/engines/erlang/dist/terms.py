"""Erlang's external term format (erts' erl_ext_dist): terms as values, written and read.

Knows every term that another node can send (OTP 23 to 29). What a reader has no use for (functions) is
kept as it came.

Bytes of another machine are not believed: every length is compared with what is there before anything of
that length is made, and a term may have so many parts and be nested so deep and no more. Whatever is wrong
is one error, `TermError`. Not read: the atom cache and distribution headers (we say that we do not know
them), compressed terms and terms that only their own node can read (neither is sent to another node).

The library erlang_py was not used: it does not limit depth, and it reads one term of a message that has two.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from struct import Struct as Layout
from struct import pack
from typing import Final, TypeAlias

from msgspec import Struct

VERSION: Final = 131
"""Comes before every term that is not inside another."""
ATOM_MAX: Final = 255
"""Characters; so says Erlang."""
INTEGER_BYTES_MAX: Final = 1_024


Identity: TypeAlias = "Pid | Port | ErlangRef"
Flat: TypeAlias = "int | float | Atom | bytes | Bits | Opaque | Identity"
Parts: TypeAlias = "list[Term] | tuple[Term, ...] | Improper | Map | ErlangRecord"
Term: TypeAlias = "Flat | Parts"
"""Any of them."""


class TermError(Exception):
    """Bytes that are no term, or one that is larger than anything a reader asks for."""


class Atom(str):
    """A name. Compares with text, so that `term == "ok"` reads as it does there."""

    __slots__ = ()


class Pid(Struct, frozen=True):
    node: Atom
    id: int
    serial: int
    creation: int


class Port(Struct, frozen=True):
    node: Atom
    id: int
    creation: int


class ErlangRef(Struct, frozen=True):
    """A reference: unique words of one node."""

    node: Atom
    creation: int
    words: tuple[int, ...]


class Bits(Struct, frozen=True):
    """A binary whose last byte counts only `last` bits."""

    data: bytes
    last: int


class Map(Struct, frozen=True):
    """A map, as pairs: keys may be of any kind."""

    pairs: tuple[tuple[Term, Term], ...]


class Improper(Struct, frozen=True):
    """A list that does not end in an empty one."""

    items: tuple[Term, ...]
    tail: Term


class ErlangRecord(Struct, frozen=True):
    """A native record (OTP 29): whose, its name, and its fields in order."""

    module: Atom
    name: Atom
    fields: tuple[Atom, ...]
    values: tuple[Term, ...]
    flags: int = 0
    """1: other modules may look into it."""


class Opaque(Struct, frozen=True):
    """Something that only Erlang can use, as it came, its tag included."""

    raw: bytes


NIL: Final = b"j"
INT_MIN: Final = -(1 << 31)
INT_END: Final = 1 << 31


def encode_term(term: Term) -> bytes:
    """A whole term, with the version before it. Raises TermError."""
    parts = [bytes((VERSION,))]
    _write(term, parts)
    return b"".join(parts)


def _write(term: Term, parts: list[bytes]) -> None:
    match term:
        case Atom():
            parts.append(_atom(term))
        case int():
            parts.append(_integer(term))
        case float():
            parts.append(pack(">Bd", 70, term))
        case bytes():
            parts += (pack(">BI", 109, len(term)), term)
        case Bits():
            parts += (pack(">BIB", 77, len(term.data), term.last), term.data)
        case Opaque():
            parts.append(term.raw)
        case Pid() | Port() | ErlangRef():
            _write_identity(term, parts)
        case tuple() | list() | Improper() | Map() | ErlangRecord():
            _write_parts(term, parts)


def _write_parts(term: Parts, parts: list[bytes]) -> None:
    inner: list[Term] = []
    end: Term | None = None
    match term:
        case tuple():
            small = len(term) < 256
            parts.append(pack(">BB", 104, len(term)) if small else pack(">BI", 105, len(term)))
            inner += term
        case list():
            if term:
                parts.append(pack(">BI", 108, len(term)))
            inner, end = term, []
        case Improper():
            parts.append(pack(">BI", 108, len(term.items)))
            inner, end = list(term.items), term.tail
        case Map():
            parts.append(pack(">BI", 116, len(term.pairs)))
            inner += (each for pair in term.pairs for each in pair)
        case ErlangRecord():
            parts.append(pack(">BIB", 67, len(term.fields), term.flags))
            inner += (term.module, term.name, *term.fields, *term.values)
    for each in inner:
        _write(each, parts)
    if isinstance(end, list) and not end:
        parts.append(NIL)
    elif end is not None:
        _write(end, parts)


def _write_identity(term: Pid | Port | ErlangRef, parts: list[bytes]) -> None:
    match term:
        case Pid():
            tail = pack(">III", term.id, term.serial, term.creation)
            parts += (b"X", _atom(term.node), tail)
        case Port():
            parts += (b"x", _atom(term.node), pack(">QI", term.id, term.creation))
        case ErlangRef():
            words = term.words
            head, tail = (
                pack(">BH", 90, len(words)),
                pack(f">{len(words) + 1}I", term.creation, *words),
            )
            parts += (head, _atom(term.node), tail)


def _atom(name: str) -> bytes:
    raw = name.encode()
    if len(name) > ATOM_MAX:
        raise TermError(f"{name[:20]}… exceeds the maximum atom length")
    if len(raw) < 256:
        return pack(">BB", 119, len(raw)) + raw
    return pack(">BH", 118, len(raw)) + raw


def _integer(value: int) -> bytes:
    if 0 <= value < 256:
        return bytes((97, value))
    if INT_MIN <= value < INT_END:
        return pack(">Bi", 98, value)
    size = (abs(value).bit_length() + 7) // 8
    if size > INTEGER_BYTES_MAX:
        raise TermError("an oversized integer")
    head = pack(">BBB", 110, size, value < 0) if size < 256 else pack(">BIB", 111, size, value < 0)
    return head + abs(value).to_bytes(size, "little")


DEPTH_MAX: Final = 64
PARTS_MAX: Final = 500_000
"""In one term, all of its parts and theirs counted."""
REF_WORDS_MAX: Final = 5
U16: Final = Layout(">H")
U32: Final = Layout(">I")
I32: Final = Layout(">i")
U64: Final = Layout(">Q")
FLOAT: Final = Layout(">d")
FLOAT_TEXT: Final = 31


def decode_term(data: bytes, at: int = 0) -> tuple[Term, int]:
    """(the term that begins at `at`, where it ends). Raises TermError."""
    reader = TermReader(data, at)
    if reader.byte() != VERSION:
        raise TermError("a term without a version byte")
    return reader.term(0), reader.at


def decode_pair_head(data: bytes, at: int = 0) -> Term:
    """The first of the two parts of a pair, whatever the second is. Raises TermError."""
    reader = TermReader(data, at)
    if reader.take(3) != bytes((VERSION, 104, 2)):
        raise TermError("no pair")
    return reader.term(1)


class TermReader:
    def __init__(self, data: bytes, at: int = 0) -> None:
        self.data = data
        self.at = at
        self.parts = 0

    # --- plain pieces ----------------------------------------------------------------------------

    def take(self, size: int) -> bytes:
        end = self.at + size
        if end > len(self.data):
            raise TermError("a truncated term")
        piece = self.data[self.at : end]
        self.at = end
        return piece

    def byte(self) -> int:
        return self.take(1)[0]

    def number(self, layout: Layout) -> int:
        value: int = layout.unpack(self.take(layout.size))[0]
        return value

    def count(self, layout: Layout, least: int) -> int:
        """The number of parts that follow, each of at least so many bytes."""
        found = self.byte() if layout is U8 else self.number(layout)
        self.parts += found
        if self.parts > PARTS_MAX or found * least > len(self.data) - self.at:
            raise TermError("a term with too many elements")
        return found

    # --- terms -----------------------------------------------------------------------------------

    def term(self, depth: int) -> Term:
        """One term, without a version before it."""
        if depth > DEPTH_MAX:
            raise TermError("a term that is nested too deeply")
        read = KINDS.get(self.byte())
        if read is None:
            raise TermError(f"a term with an unknown tag ({self.data[self.at - 1]})")
        return read(self, depth + 1)

    def atom(self) -> Atom:
        """A term that has to be an atom: the name of a node, a module, a field."""
        found = self.term(DEPTH_MAX)
        if not isinstance(found, Atom):
            raise TermError("a name that is not an atom")
        return found

    def decode_atom(self, raw: bytes, encoding: str = "utf-8") -> Atom:
        try:
            text = raw.decode(encoding)
        except UnicodeDecodeError:
            raise TermError("an atom that is not valid text") from None
        if len(text) > ATOM_MAX:
            raise TermError("an oversized atom")
        return Atom(text)

    def read_terms(self, count: int, depth: int) -> list[Term]:
        return [self.term(depth) for _ in range(count)]

    def read_list(self, depth: int) -> Term:
        """A list, and how it ends."""
        items = self.read_terms(self.count(U32, 1), depth)
        tail = self.term(depth)
        if isinstance(tail, list) and not tail:
            return items
        return Improper(tuple(items), tail)

    def read_map(self, depth: int) -> Term:
        count = self.count(U32, 2)
        return Map(tuple((self.term(depth), self.term(depth)) for _ in range(count)))

    def record(self, depth: int) -> ErlangRecord:
        """A native record: names of all its fields, then their values."""
        count = self.count(U32, 3)  # an empty atom and its value
        flags = self.byte()
        module, name = self.atom(), self.atom()
        fields = tuple(self.atom() for _ in range(count))
        return ErlangRecord(module, name, fields, tuple(self.read_terms(count, depth)), flags)

    def integer(self, size: int) -> int:
        """A large one: its sign, then its bytes from the lowest."""
        if size > INTEGER_BYTES_MAX:
            raise TermError("an oversized integer")
        negative = self.byte()
        value = int.from_bytes(self.take(size), "little")
        return -value if negative else value

    def binary_float(self) -> float:
        """Eight bytes; Erlang has neither infinities nor what is no number."""
        value: float = FLOAT.unpack(self.take(8))[0]
        return _finite(value)

    def float_text(self) -> float:
        """Written out, as very old nodes did."""
        text = self.take(FLOAT_TEXT).partition(b"\0")[0]
        try:
            return _finite(float(text))
        except ValueError:
            raise TermError("an invalid float") from None

    def bits(self) -> Bits:
        """A binary that ends within a byte."""
        size = self.number(U32)
        last = self.byte()
        if not 1 <= last <= 8 or not size:
            raise TermError("an invalid bit string")
        return Bits(self.take(size), last)

    def reference(self, words: int, creation: Layout) -> ErlangRef:
        """Its node, its creation, its words."""
        if not 1 <= words <= REF_WORDS_MAX:
            raise TermError("a reference of an unknown length")
        node = self.atom()
        born = self.byte() if creation is U8 else self.number(creation)
        return ErlangRef(node, born, tuple(self.number(U32) for _ in range(words)))

    def port(self, number: Layout, creation: Layout) -> Port:
        """Its node, its number, its creation."""
        node, id_ = self.atom(), self.number(number)
        return Port(node, id_, self.byte() if creation is U8 else self.number(creation))

    def pid(self, creation: Layout) -> Pid:
        """Its node, its number, its serial, its creation."""
        node, id_, serial = self.atom(), self.number(U32), self.number(U32)
        return Pid(node, id_, serial, self.byte() if creation is U8 else self.number(creation))

    def function(self) -> Opaque:
        """A closure: its size comes first, and counts itself."""
        began = self.at
        size = self.number(U32)
        if size < U32.size:
            raise TermError("a function without a body")
        self.take(size - U32.size)
        return Opaque(b"p" + self.data[began : self.at])

    def export(self) -> Opaque:
        """fun module:name/arity."""
        began = self.at
        self.atom()
        self.atom()
        if self.byte() != 97:
            raise TermError("a function without an arity")
        self.byte()
        return Opaque(b"q" + self.data[began : self.at])


U8: Final = Layout(">B")
Read = Callable[[TermReader, int], Term]
KINDS: Final[dict[int, Read]] = {
    67: lambda r, depth: r.record(depth),
    70: lambda r, _: r.binary_float(),
    77: lambda r, _: r.bits(),
    88: lambda r, _: r.pid(U32),
    89: lambda r, _: r.port(U32, U32),
    90: lambda r, _: r.reference(r.number(U16), U32),
    97: lambda r, _: r.byte(),
    98: lambda r, _: r.number(I32),
    99: lambda r, _: r.float_text(),
    100: lambda r, _: r.decode_atom(r.take(r.number(U16)), "latin-1"),
    102: lambda r, _: r.port(U32, U8),
    103: lambda r, _: r.pid(U8),
    104: lambda r, depth: tuple(r.read_terms(r.count(U8, 1), depth)),
    105: lambda r, depth: tuple(r.read_terms(r.count(U32, 1), depth)),
    106: lambda _r, _: [],
    107: lambda r, _: list(r.take(r.number(U16))),
    108: lambda r, depth: r.read_list(depth),
    109: lambda r, _: r.take(r.number(U32)),
    110: lambda r, _: r.integer(r.byte()),
    111: lambda r, _: r.integer(r.number(U32)),
    112: lambda r, _: r.function(),
    113: lambda r, _: r.export(),
    114: lambda r, _: r.reference(r.number(U16), U8),
    115: lambda r, _: r.decode_atom(r.take(r.byte()), "latin-1"),
    116: lambda r, depth: r.read_map(depth),
    118: lambda r, _: r.decode_atom(r.take(r.number(U16))),
    119: lambda r, _: r.decode_atom(r.take(r.byte())),
    120: lambda r, _: r.port(U64, U32),
}
"""By tag."""


def _finite(value: float) -> float:
    if not math.isfinite(value):
        raise TermError("a float that Erlang cannot represent")
    return value
