"""The form of an adapter's table of diagnoses, and the diagnoses that all adapters share.

A health check only detects a problem. The row for the finding's code and subcode declares the effect
on clients, and `cluster.observe.sources.service_claims` derives the severity from the rows of all alarms in a poll.
`help CODE` prints the rows.
"""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from typing import Final, Literal, NamedTuple

from cluster.observe.polling.registry import ENGINES
from cluster.values.observer.findings import Finding, FindingCode

Effect = Literal["affected", "at-risk", "none"]
"""The effect of a problem on clients.

- affected: requests fail, hang or return wrong data, or the replies can't rule that out.
- at-risk: every request succeeds as long as the cluster has no other problem.
- none: the finding is a notice.
"""
Trait = Literal["empty", "client-only", "recovering", "split"]
"""A meaning that screens need to know. Each has a field `*_subcodes` in `SystemTraits`."""


class Diagnosis(NamedTuple):
    """A row of a table: subcodes that have the same code, effect and description."""

    code: FindingCode
    subcodes: tuple[str, ...]
    """The subcodes. One that ends in `*` stands for every subcode that starts with the rest."""
    effect: Effect
    description: str
    trait: Trait | None = None

    def matches(self, finding: Finding) -> bool:
        """Return whether this row declares the code and the subcode of a finding."""
        if finding.code != self.code:
            return False
        for subcode in self.subcodes:
            if subcode == finding.subcode:
                return True
            if subcode.endswith("*") and finding.subcode.startswith(subcode[:-1]):
                return True
        return False


class Section(NamedTuple):
    """The rows about one system, which `help codes SYSTEM` lists."""

    title: str
    rows: tuple[Diagnosis, ...]
    note: str = ""
    """An explanation of the subcodes that are composed from parts."""


class DiagnosisTable:
    """The diagnoses that one adapter can report: its own sections, and `SHARED`."""

    def __init__(self, *sections: Section) -> None:
        self.sections = sections

    def rows(self) -> Iterator[Diagnosis]:
        """Yield the adapter's own rows, and then the shared rows."""
        for section in (*self.sections, SHARED):
            yield from section.rows

    def effect_of(self, finding: Finding) -> Effect | None:
        """Return the declared effect of a finding, or None if no row declares the finding."""
        for row in self.rows():
            if row.matches(finding):
                return row.effect
        return None

    def subcodes_with(self, trait: Trait) -> tuple[str, ...]:
        """Return the subcodes of the rows that have a trait."""
        return tuple(name for row in self.rows() if row.trait == trait for name in row.subcodes)


def load_tables() -> dict[str, DiagnosisTable]:
    """Import the table of each adapter in the registry, and return it by the package's last name."""
    packages = dict.fromkeys(engine.adapter.rpartition(".")[0] for engine in ENGINES.values())
    return {
        package.rpartition(".")[2]: import_module(f"{package}.diagnoses").DIAGNOSES
        for package in packages
    }


SHARED: Final = Section(
    "All external systems",
    (
        Diagnosis(
            "member-away",
            ("unknown-address",),
            "affected",
            "A specified address doesn't respond, and no member has that address.",
        ),
        Diagnosis(
            "member-away",
            ("unknown-address-alone",),
            "affected",
            "A specified address doesn't respond, and the node that does respond has no peers.",
        ),
        Diagnosis(
            "member-away",
            ("member-hung",),
            "affected",
            "A member accepts connections but doesn't respond.",
        ),
        Diagnosis(
            "member-away",
            ("pod-not-member",),
            "affected",
            "A pod is running, but no node lists it as a member.",
        ),
        Diagnosis(
            "out-of-reach",
            ("announced-address",),
            "none",
            "A member can't be reached from here at the address that it announces.",
        ),
        Diagnosis(
            "out-of-reach",
            ("large-cluster",),
            "none",
            "The cluster is too large to poll every member.",
        ),
        Diagnosis(
            "out-of-reach",
            ("refused", "timeout", "closed", "unreachable"),
            "none",
            "A node couldn't be checked, because the connection failed in this way.",
        ),
        Diagnosis(
            "out-of-reach",
            ("auth", "tls"),
            "none",
            "A node couldn't be checked, because the login or the TLS handshake failed.",
        ),
        Diagnosis(
            "out-of-reach",
            ("wrong-protocol", "other-cluster", "not-ready", "would-harm", "bad-option", "other"),
            "none",
            "A node couldn't be checked for another reason, which `cause` gives.",
        ),
        Diagnosis(
            "out-of-reach",
            ("wrong-mapping",),
            "none",
            "`--map` leads the address of a member to another node.",
        ),
        Diagnosis(
            "queries-refused",
            ("no-majority",),
            "affected",
            "Too few voters or masters reach each other for a quorum.",
        ),
        Diagnosis(
            "version-untested",
            ("newer-minor",),
            "none",
            "A member runs a newer minor version than masterless was tested with.",
        ),
        Diagnosis(
            "node-silent",
            ("member-slow",),
            "none",
            "A node responds much more slowly than its peers.",
        ),
        Diagnosis("versions-differ", ("members",), "none", "The members run different versions."),
        Diagnosis(
            "nobody-reports",
            ("route-failed",),
            "affected",
            "The route of `--via` has failed, so the view is old.",
        ),
        Diagnosis(
            "route-uncertain",
            ("node-or-route",),
            "none",
            "Either a node is down, or the route to it is closed.",
        ),
        Diagnosis("route-uncertain", ("blocked",), "none", "The route doesn't reach every node."),
    ),
)
"""The diagnoses of the shared checks and of the routes."""
