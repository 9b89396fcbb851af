"""Encoder and decoder for Erlang's external term format (`erl_ext_dist`).

The decoder supports every term that a node on OTP 23 to 29 can send. Functions are kept as raw
bytes.

Input is untrusted. Every length is checked against the remaining data before memory is allocated,
and both the number of elements and the nesting depth are limited. All invalid input raises
`TermError`. The inspector's handshake doesn't offer the atom cache, which only the package `tap`
reads. Compressed and node-local terms are unsupported because nodes don't send them to each
other.

The erlang_py library is not used, because it doesn't limit the depth and reads only the first of a
message's two terms.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from struct import Struct as Layout
from struct import pack, unpack
from typing import Final, TypeAlias

from msgspec import Struct

VERSION: Final = 131
"""The byte that precedes every top-level term."""
ATOM_MAX: Final = 255
"""Erlang's limit on the length of an atom, in characters."""
INTEGER_BYTES_MAX: Final = 1_024


Identity: TypeAlias = "Pid | Port | ErlangRef"
Flat: TypeAlias = "int | float | Atom | bytes | Bits | Opaque | Identity"
CompoundTerm: TypeAlias = "list[Term] | tuple[Term, ...] | Improper | Map | ErlangRecord"
Term: TypeAlias = "Flat | CompoundTerm"
"""Any Erlang term."""
TermAndEndOffset: TypeAlias = "tuple[Term, int]"


class TermError(Exception):
    """Raised for bytes that are not a valid term, or for a term that exceeds the size limits."""


class Atom(str):
    """An Erlang atom. It compares equal to a string, so code can test `term == "ok"`."""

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
    """An Erlang reference, identified by its node and a sequence of words that is unique on that
    node.
    """

    node: Atom
    creation: int
    words: tuple[int, ...]


class Bits(Struct, frozen=True):
    """An Erlang bit string. The field `last` is the number of bits that are used in the final byte."""

    data: bytes
    last: int


class Map(Struct, frozen=True):
    """An Erlang map, stored as pairs because its keys can be unhashable."""

    pairs: tuple[tuple[Term, Term], ...]


class Improper(Struct, frozen=True):
    """An improper list, whose tail is not the empty list."""

    items: tuple[Term, ...]
    tail: Term


class ErlangRecord(Struct, frozen=True):
    """A native record (OTP 29), with its defining module, its name and its fields in order."""

    module: Atom
    name: Atom
    fields: tuple[Atom, ...]
    values: tuple[Term, ...]
    flags: int = 0
    """Record flags. The value 1 means that other modules can access the fields."""


class Opaque(Struct, frozen=True):
    """A term that only Erlang can use, such as a function, kept as raw bytes including its tag."""

    raw: bytes


NIL: Final = b"j"
INT_MIN: Final = -(1 << 31)
INT_END: Final = 1 << 31


def encode_term(term: Term) -> bytes:
    """Encode a term with a leading version byte. Raises TermError if an atom or an integer is too
    large.
    """
    parts = [bytes((VERSION,))]
    _append_term(term, parts)
    return b"".join(parts)


def _append_term(term: Term, parts: list[bytes]) -> None:
    match term:
        case Atom():
            parts.append(_encode_atom(term))
        case int():
            parts.append(_encode_integer(term))
        case float():
            parts.append(pack(">Bd", 70, term))
        case bytes():
            parts += (pack(">BI", 109, len(term)), term)
        case Bits():
            parts += (pack(">BIB", 77, len(term.data), term.last), term.data)
        case Opaque():
            parts.append(term.raw)
        case Pid() | Port() | ErlangRef():
            _append_identifier(term, parts)
        case tuple() | list() | Improper() | Map() | ErlangRecord():
            _append_compound_term(term, parts)


def _append_compound_term(term: CompoundTerm, parts: list[bytes]) -> None:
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
            inner += (element for pair in term.pairs for element in pair)
        case ErlangRecord():
            parts.append(pack(">BIB", 67, len(term.fields), term.flags))
            inner += (term.module, term.name, *term.fields, *term.values)
    for element in inner:
        _append_term(element, parts)
    if isinstance(end, list) and not end:
        parts.append(NIL)
    elif end is not None:
        _append_term(end, parts)


def _append_identifier(term: Pid | Port | ErlangRef, parts: list[bytes]) -> None:
    match term:
        case Pid():
            tail = pack(">III", term.id, term.serial, term.creation)
            parts += (b"X", _encode_atom(term.node), tail)
        case Port():
            parts += (b"x", _encode_atom(term.node), pack(">QI", term.id, term.creation))
        case ErlangRef():
            words = term.words
            head, tail = (
                pack(">BH", 90, len(words)),
                pack(f">{len(words) + 1}I", term.creation, *words),
            )
            parts += (head, _encode_atom(term.node), tail)


def _encode_atom(name: str) -> bytes:
    raw = name.encode()
    if len(name) > ATOM_MAX:
        raise TermError(f"{name[:20]}… exceeds the maximum atom length")
    if len(raw) < 256:
        return pack(">BB", 119, len(raw)) + raw
    return pack(">BH", 118, len(raw)) + raw


def _encode_integer(value: int) -> bytes:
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
"""Maximum number of elements in one term, including nested elements."""
REF_WORDS_MAX: Final = 5
U16: Final = Layout(">H")
U32: Final = Layout(">I")
I32: Final = Layout(">i")
U64: Final = Layout(">Q")
FLOAT: Final = Layout(">d")
FLOAT_TEXT: Final = 31


def decode_term(data: bytes, offset: int = 0) -> TermAndEndOffset:
    """Decode the term at offset `offset`, and return it with its end offset. Raises TermError if it is
    invalid.
    """
    reader = TermReader(data, offset)
    if reader.read_byte() != VERSION:
        raise TermError("the Erlang term has no version byte")
    return reader.read_term(0), reader.at


def decode_first_of_pair(data: bytes, offset: int = 0) -> Term:
    """Decode the first element of a 2-tuple without reading the second. Raises TermError if the
    term is not a 2-tuple.
    """
    reader = TermReader(data, offset)
    if reader.take(3) != bytes((VERSION, 104, 2)):
        raise TermError("a term that is not a 2-tuple")
    return reader.read_term(1)


class TermReader:
    def __init__(self, data: bytes, offset: int = 0) -> None:
        self.data = data
        self.at = offset
        self.parts = 0

    # --- primitive values ------------------------------------------------------------------------

    def take(self, size: int) -> bytes:
        end = self.at + size
        if end > len(self.data):
            raise TermError("a truncated term")
        piece = self.data[self.at : end]
        self.at = end
        return piece

    def read_byte(self) -> int:
        try:
            value = self.data[self.at]
        except IndexError:
            raise TermError("a truncated term") from None
        self.at += 1
        return value

    def read_int(self, layout: Layout) -> int:
        value: int = layout.unpack(self.take(layout.size))[0]
        return value

    def read_length(self, layout: Layout, min_item_size: int) -> int:
        """Read the number of elements in a collection, and check that the input is long enough for
        them. `min_item_size` is the minimum size of an element in bytes.
        """
        elements = self.read_int(layout)
        self.parts += elements
        if self.parts > PARTS_MAX or elements * min_item_size > len(self.data) - self.at:
            raise TermError("the Erlang term has too many elements")
        return elements

    # --- terms -----------------------------------------------------------------------------------

    def read_term(self, depth: int) -> Term:
        """Read one term that has no version byte."""
        if depth > DEPTH_MAX:
            raise TermError("the Erlang term is nested too deeply")
        read = KINDS.get(self.read_byte())
        if read is None:
            raise TermError(f"the Erlang term has an unknown tag ({self.data[self.at - 1]})")
        return read(self, depth + 1)

    def read_atom(self) -> Atom:
        """Read a term that must be an atom, such as a node, module or field name."""
        term = self.read_term(DEPTH_MAX)
        if not isinstance(term, Atom):
            raise TermError("a name in the Erlang term is not an atom")
        return term

    def decode_atom(self, raw: bytes, encoding: str = "utf-8") -> Atom:
        try:
            text = raw.decode(encoding)
        except UnicodeDecodeError:
            raise TermError("an atom contains invalid text") from None
        if len(text) > ATOM_MAX:
            raise TermError("an oversized atom")
        return Atom(text)

    def read_terms(self, count: int, depth: int) -> list[Term]:
        return [self.read_term(depth) for _ in range(count)]

    def read_list(self, depth: int) -> Term:
        """Read a proper or improper list."""
        items = self.read_terms(self.read_length(U32, 1), depth)
        tail = self.read_term(depth)
        if isinstance(tail, list) and not tail:
            return items
        return Improper(tuple(items), tail)

    def read_map(self, depth: int) -> Term:
        count = self.read_length(U32, 2)
        return Map(tuple((self.read_term(depth), self.read_term(depth)) for _ in range(count)))

    def read_record(self, depth: int) -> ErlangRecord:
        """Read a native record, which stores all field names before the values."""
        count = self.read_length(
            U32, 3
        )  # The smallest field is an empty atom and a one-byte value.
        flags = self.read_byte()
        module, name = self.read_atom(), self.read_atom()
        fields = tuple(self.read_atom() for _ in range(count))
        return ErlangRecord(module, name, fields, tuple(self.read_terms(count, depth)), flags)

    def read_big_integer(self, size: int) -> int:
        """Read a big integer, which is a sign byte followed by `size` little-endian bytes."""
        if size > INTEGER_BYTES_MAX:
            raise TermError("an oversized integer")
        negative = self.read_byte()
        value = int.from_bytes(self.take(size), "little")
        return -value if negative else value

    def read_binary_float(self) -> float:
        """Read an 8-byte float. Infinity and NaN are rejected, because Erlang has neither."""
        value: float = FLOAT.unpack(self.take(8))[0]
        return _require_finite(value)

    def read_text_float(self) -> float:
        """Read a float in the legacy text format."""
        text = self.take(FLOAT_TEXT).partition(b"\0")[0]
        try:
            return _require_finite(float(text))
        except ValueError:
            raise TermError("an invalid float") from None

    def read_bit_string(self) -> Bits:
        """Read a bit string, which is a binary with a partial last byte."""
        size = self.read_int(U32)
        last = self.read_byte()
        if not 1 <= last <= 8 or not size:
            raise TermError("the bit string is invalid")
        return Bits(self.take(size), last)

    def read_reference(self, word_count: int, creation_layout: Layout) -> ErlangRef:
        """Read a reference, which consists of a node, a creation number and `word_count` ID words."""
        if not 1 <= word_count <= REF_WORDS_MAX:
            raise TermError("the reference has an unsupported length")
        node = self.read_atom()
        creation_number = self.read_int(creation_layout)
        return ErlangRef(
            node, creation_number, unpack(f">{word_count}I", self.take(4 * word_count))
        )

    def read_port(self, id_layout: Layout, creation_layout: Layout) -> Port:
        """Read a port, which consists of a node, an ID and a creation number."""
        node, id_ = self.read_atom(), self.read_int(id_layout)
        return Port(node, id_, self.read_int(creation_layout))

    def read_pid(self, creation_layout: Layout) -> Pid:
        """Read a pid, which consists of a node, an ID, a serial number and a creation number."""
        node = self.read_atom()
        id_, serial = unpack(">II", self.take(8))
        return Pid(node, id_, serial, self.read_int(creation_layout))

    def read_closure(self) -> Opaque:
        """Read a closure as opaque bytes. Its leading size field includes the field itself."""
        start = self.at
        size = self.read_int(U32)
        if size < U32.size:
            raise TermError("a function without a body")
        self.take(size - U32.size)
        return Opaque(b"p" + self.data[start : self.at])

    def read_external_fun(self) -> Opaque:
        """Read an external function (`fun Module:Name/Arity`) as opaque bytes."""
        start = self.at
        self.read_atom()
        self.read_atom()
        if self.read_byte() != 97:
            raise TermError("the function has no arity")
        self.read_byte()
        return Opaque(b"q" + self.data[start : self.at])


U8: Final = Layout(">B")
Read = Callable[[TermReader, int], Term]
KINDS: Final[dict[int, Read]] = {
    67: lambda r, depth: r.read_record(depth),
    70: lambda r, _: r.read_binary_float(),
    77: lambda r, _: r.read_bit_string(),
    88: lambda r, _: r.read_pid(U32),
    89: lambda r, _: r.read_port(U32, U32),
    90: lambda r, _: r.read_reference(r.read_int(U16), U32),
    97: lambda r, _: r.read_byte(),
    98: lambda r, _: r.read_int(I32),
    99: lambda r, _: r.read_text_float(),
    100: lambda r, _: r.decode_atom(r.take(r.read_int(U16)), "latin-1"),
    102: lambda r, _: r.read_port(U32, U8),
    103: lambda r, _: r.read_pid(U8),
    104: lambda r, depth: tuple(r.read_terms(r.read_length(U8, 1), depth)),
    105: lambda r, depth: tuple(r.read_terms(r.read_length(U32, 1), depth)),
    106: lambda _r, _: [],
    107: lambda r, _: list(r.take(r.read_int(U16))),
    108: lambda r, depth: r.read_list(depth),
    109: lambda r, _: r.take(r.read_int(U32)),
    110: lambda r, _: r.read_big_integer(r.read_byte()),
    111: lambda r, _: r.read_big_integer(r.read_int(U32)),
    112: lambda r, _: r.read_closure(),
    113: lambda r, _: r.read_external_fun(),
    114: lambda r, _: r.read_reference(r.read_int(U16), U8),
    115: lambda r, _: r.decode_atom(r.take(r.read_byte()), "latin-1"),
    116: lambda r, depth: r.read_map(depth),
    118: lambda r, _: r.decode_atom(r.take(r.read_int(U16))),
    119: lambda r, _: r.decode_atom(r.take(r.read_byte())),
    120: lambda r, _: r.read_port(U64, U32),
}
"""The decoding function for each term tag."""


def _require_finite(value: float) -> float:
    if not math.isfinite(value):
        raise TermError("the float is infinite or NaN, which Erlang cannot represent")
    return value
