"""Detects a module or a function library that has disappeared from one master.

Each master has its own. A restart drops a module that `MODULE LOAD` added, and without persistence
also the functions. A single poll can't show whether a master should have them, but a watcher can.

If the user may not run `FUNCTION LIST`, only the number of libraries is compared.

A downgrade can remove a built-in module, which no command restores. It therefore loses no module.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.grouping import group_pairs
from cluster.util.grammar import joined, with_verb
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.replies import (
    LIBRARIES,
    LIBRARY_COUNT,
    MODULES,
    InfoFields,
    int_or_zero,
)
from masterless.adapters.redis.slots import LASTS_US, PollResult
from masterless.adapters.redis.versions import release_of

EXTENSION_MISSING: Final = "extension-missing"


class _Extension(NamedTuple):
    kind: Literal["module", "library", "any-library"]
    name: str = ""


ExtensionCounts = dict[_Extension, int]
"""The number of function libraries under "any-library", and 1 for each module and named library."""


class ExtensionTracker:
    """Remembers the extensions of each node, until all masters have dropped them."""

    def __init__(self) -> None:
        self._expected: dict[str, ExtensionCounts] = {}
        self._releases: dict[str, tuple[int, ...]] = {}

    def check(self, poll: PollResult) -> Iterator[CandidateFinding]:
        current = {
            id_: _count_extensions(answer.info)
            for id_, answer in poll.answers.items()
            if "run_id" in answer.info and not poll.is_loading(id_)
        }
        masters = {master.id for master in poll.masters}
        most: ExtensionCounts = {}
        for id_ in masters & current.keys():
            most = _highest(most, current[id_])
        is_complete = masters <= current.keys()
        self._expected = {id_: self._expected[id_] for id_ in self._expected.keys() & poll.lines}
        self._releases = {id_: self._releases[id_] for id_ in self._expected}
        has_names = all(LIBRARIES in poll.info_of(id_) for id_ in masters & current.keys())
        ignored_kind = "any-library" if has_names else "library"
        lost: list[tuple[_Extension, str]] = []
        for id_, counts in current.items():
            earlier, release = self._expected.get(id_, {}), release_of(poll.info_of(id_))
            if release < self._releases.get(id_, ()):
                earlier = {each: count for each, count in earlier.items() if each.kind != "module"}
            self._releases[id_] = release
            expected = _highest(earlier, counts)
            kept = {name: min(count, most.get(name, 0)) for name, count in expected.items()}
            self._expected[id_] = kept if is_complete else expected
            if id_ in masters:
                missing = (each for each in kept if counts.get(each, 0) < kept[each])
                lost += [(each, id_) for each in missing if each.kind != ignored_kind]
        for number, (name, ids) in enumerate(group_pairs(sorted(lost)).items()):
            # An operator who removes an extension reaches the masters one after another.
            yield CandidateFinding(
                _missing_finding(poll, name, ids), LASTS_US, object_id=number + 1
            )


def _count_extensions(info: InfoFields) -> ExtensionCounts:
    modules = {_Extension("module", name): 1 for name in info.get(MODULES, "").split()}
    libraries = {_Extension("library", name): 1 for name in info.get(LIBRARIES, "").split()}
    count = int_or_zero(info.get(LIBRARY_COUNT, ""))
    return modules | libraries | {_Extension("any-library"): count}


def _highest(one: ExtensionCounts, other: ExtensionCounts) -> ExtensionCounts:
    return {name: max(one.get(name, 0), other.get(name, 0)) for name in one | other}


def _missing_finding(poll: PollResult, extension: _Extension, ids: list[str]) -> Finding:
    names = poll.names_of(ids)
    commands, subject = f"The commands of {extension.name}", f"the module {extension.name}"
    steps = [f"run MODULE LOAD on {joined(names)}", "add loadmodule to the configuration file"]
    if extension.kind != "module":
        commands, subject = "Some calls of FCALL", "a function library"
        steps = ["compare FUNCTION LIST on the masters", f"run FUNCTION LOAD on {joined(names)}"]
    if extension.kind == "library":
        subject = f"the function library {extension.name}"
    short = f"{with_verb(names, 'has', 'have')} lost {subject}"
    return Finding(
        "queries-refused",
        f"{commands} fail on {joined(names)}",
        f"{short}, which other masters still have",
        tuple(names),
        short_cause=short,
        short_step="load it again",
        subcode=EXTENSION_MISSING,
    ).with_steps(steps)


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused",
        ("extension-missing",),
        "affected",
        "A master has lost a module or a function library that other masters still have.",
    ),
)
