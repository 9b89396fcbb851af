"""Functions and classes of earlier releases take the arguments that they took then.

`arguments.txt` in each release's folder has a line for each: module, name, and its parameters (`?`: it has
a default, `*`: from here on by name only). Whoever renames a parameter adds a word to
`cluster/compat/old_arguments.tsv`; whoever moves a name adds it to `cluster/compat/old_imports.tsv`.
"""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Iterator
from importlib import import_module
from operator import attrgetter
from pathlib import Path
from typing import Any

import pytest

from cluster.compat.shim import MovedNames, arguments, read_arguments

RELEASES = sorted(Path(__file__).parent.glob("*/arguments.txt"))
WORDS = {
    f"{module}:{name}": arguments(words)
    for module, names in read_arguments(MovedNames()).items()
    for name, words in names.items()
}


def parameters(taken: Any) -> list[tuple[str, str]]:
    """(name, kind) of each: positional, by name, `*` or `**`, with `?` if it may be left out."""
    fields: tuple[str, ...] | None = getattr(taken, "__struct_fields__", None)
    if fields is not None:
        needed = len(fields) - len(taken.__struct_defaults__)
        return [(name, "positional" + "?" * (at >= needed)) for at, name in enumerate(fields)]
    kinds = {0: "positional", 1: "positional", 2: "*", 3: "by name", 4: "**"}
    signature = inspect.signature(taken).parameters.values()
    return [(p.name, kinds[p.kind] + "?" * (p.default is not p.empty)) for p in signature]


def broken(module: str, name: str, before: list[str]) -> Iterator[str]:
    """What a call that was right then would stumble over."""
    value = getattr(import_module(module), name)
    words = WORDS.get(f"{value.__module__}:{value.__qualname__}", {})
    now = parameters(value)
    names, kinds = dict(now), {kind for _, kind in now}
    order = [each for each, kind in now if kind.startswith("positional")]
    given: set[str] = set()
    by_name = False
    for at, each in enumerate(before):
        if each == "*":
            by_name = True
            continue
        old = each.removesuffix("?")
        new = words.get(old, old)
        given.add(new)
        if new != "-" and new not in names and "**" not in kinds:
            yield f"{old} is not taken"
        elif new != "-" and not by_name and "*" not in kinds and order[at : at + 1] != [new]:
            yield f"{old} has another place"
    for each, kind in now:
        if kind in {"positional", "by name"} and each not in given:
            yield f"{each} is needed"


@pytest.mark.parametrize("pinned", RELEASES, ids=lambda path: path.parent.name)
def test_old_calls_are_still_right(pinned: Path) -> None:
    warnings.simplefilter("ignore", DeprecationWarning)
    found: list[str] = []
    for line in pinned.read_text("utf-8").splitlines():
        module, name, *before = line.split()
        found += [f"{module}.{name}: {trouble}" for trouble in broken(module, name, before)]
    assert not found, "\n".join(found)


def test_moved_names_lead_to_what_there_is() -> None:
    warnings.simplefilter("ignore", DeprecationWarning)
    moved = MovedNames()
    for module in moved:
        _, names = moved.get(module) or ("", {})
        for where, name in names.values():
            attrgetter(name)(import_module(where))


def test_the_table_speaks_of_what_there_is() -> None:
    for place in WORDS:
        module, _, name = place.partition(":")
        assert hasattr(import_module(module), name), f"{place} in cluster/compat/old_arguments.tsv"
