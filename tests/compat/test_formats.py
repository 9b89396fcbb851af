"""Tests that the names and fields of stored formats stay compatible.

`formats.txt` lists the current formats. A line may grow at its end by fields that have a default
(`?`). Any other change makes existing files unreadable. After a compatible change, run `python -m
tests.compat.test_formats` to regenerate the file.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import get_args

import msgspec
from msgspec import inspect

from cluster.facts.envelope import Fact
from cluster.observe.recording.rec_format import (
    FactChunk,
    PackedView,
    RecordedMark,
    RecordingHeader,
    RecordingIndex,
)
from cluster.observe.view.model import ClusterView
from cluster.protocol.messages import KINDS, Message

PINNED = Path(__file__).with_name("formats.txt")


def _inner(shape: inspect.Type) -> Iterator[inspect.Type]:
    """Yield the types nested in `shape`, without descending into the fields of a struct."""
    yield shape
    if isinstance(shape, inspect.StructType):
        return
    for name in shape.__struct_fields__ if isinstance(shape, msgspec.Struct) else ():
        value = getattr(shape, name)
        for part in value if isinstance(value, tuple) else (value,):
            if isinstance(part, inspect.Type):
                yield from _inner(part)


def _lines(place: str, shape: inspect.Type, seen: set[type]) -> Iterator[str]:
    """Yield a line that describes each struct type nested in `shape`. A line identifies its struct
    by field path, so renaming a class doesn't change the line.
    """
    for part in _inner(shape):
        if isinstance(part, inspect.LiteralType):
            yield f"{place} is one of: {' | '.join(map(str, part.values))}"
        elif isinstance(part, inspect.NamedTupleType) and part.cls not in seen:
            seen.add(part.cls)
            fields = [f.encode_name + ("" if f.required else "?") for f in part.fields]
            yield f"{place} in order: {' '.join(fields)}"
        elif isinstance(part, inspect.StructType) and part.cls not in seen:
            seen.add(part.cls)
            name = str(part.tag) if part.tag is not None else place
            fields = [f.encode_name + ("" if f.required else "?") for f in part.fields]
            yield f"{name} {'in order' if part.array_like else 'by name'}: {' '.join(fields)}"
            for field in part.fields:
                yield from _lines(f"{name}.{field.encode_name}", field.type, seen)


def formats() -> str:
    """Describe the current storage and wire formats, in the layout of `formats.txt`."""
    seen: set[type] = set()
    tags = {body: body.__struct_config__.tag for body in get_args(Message)}
    messages = [f"message {tag} is called {KINDS[body]}" for body, tag in tags.items()]
    facts = list(_lines("fact", inspect.type_info(Fact), seen))
    view = list(_lines("view", inspect.type_info(ClusterView), seen))
    letters = {
        "H": RecordingHeader,
        "E": FactChunk,
        "S": PackedView,
        "M": RecordedMark,
        "I": RecordingIndex,
    }
    records = [
        line
        for letter, kind in letters.items()
        for line in _lines(f"record {letter}", inspect.type_info(kind), seen)
    ]
    parts = (sorted(messages, key=lambda line: int(line.split()[1])), sorted(facts), view, records)
    return "\n\n".join("\n".join(part) for part in parts) + "\n"


def test_stored_formats_match_the_pinned_formats() -> None:
    same = formats() == PINNED.read_text("utf-8")
    assert same, (
        "if lines only grew, run `python -m tests.compat.test_formats` and read the difference"
    )


if __name__ == "__main__":
    PINNED.write_text(formats(), "utf-8")
