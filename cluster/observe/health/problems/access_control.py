"""Checks that all members enforce the same protections, and that their credential files are valid.

A node of a release before 0.17 reports no protections, so it takes no part in these checks.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import SHORT_NAMES_MAX, build_alarm, sorted_nodes
from cluster.observe.state.assessment import Assessment
from cluster.util.grammar import joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.protection import PROTECTIONS, Protection, ProtectionState, TokenFileProblem

_EXPOSURES: Final[dict[Protection, str]] = {
    "tokens": "Any client can read and change every key through {}",
    "secret": "Any program can act as a peer of {}",
    "tls": "The HTTP traffic of {} is unencrypted",
}


def check_access_control(assessment: Assessment) -> Iterator[Finding]:
    states = {node.name: node.protection for node in assessment.live_nodes if node.protection}
    yield from _differing_protections(states)
    nodes_by_problem: dict[TokenFileProblem, list[NodeId]] = {}
    for name, state in states.items():
        if state.token_file_problem is not None:
            nodes_by_problem.setdefault(state.token_file_problem, []).append(name)
    for problem, names in nodes_by_problem.items():
        yield _file_alarm("token", sorted_nodes(names), _describe(problem), problem.effect)
    if names := sorted_nodes(name for name, state in states.items() if state.has_bad_secret_file):
        yield _file_alarm("secret", names, "is invalid or unreadable", "no new secret is loaded")


def _differing_protections(states: Mapping[NodeId, ProtectionState]) -> Iterator[Finding]:
    for protection, options in PROTECTIONS.items():
        names = sorted_nodes(name for name in states if protection not in states[name].enforced)
        if not 0 < len(names) < len(states):
            continue
        step = f"restart {joined(names)} with {options.on}"
        short_step = f"use {options.on}"
        if protection == "secret":
            step = (
                f"give {joined(names)} the same --secret-file as the other nodes, without `clear`"
            )
        lack = f"{with_verb(names, 'does', 'do', SHORT_NAMES_MAX)} not require {options.noun}"
        yield build_alarm(
            "access-control",
            "protection-differs",
            names,
            impact=_EXPOSURES[protection].format(joined(names)),
            cause=f"{lack}, unlike other members",
            short_text=lack,
            short_step=short_step,
        ).with_steps([step])


def _describe(problem: TokenFileProblem) -> str:
    match problem.kind:
        case "invalid-line":
            return f"is invalid in line {problem.line}"
        case "no-token":
            return "has no tokens"
        case "not-text":
            return "is not UTF-8 text"
        case "unreadable":
            return "is missing or unreadable"


def _file_alarm(kind: str, names: tuple[NodeId, ...], fault: str, effect: str) -> Finding:
    return build_alarm(
        "access-control",
        f"{kind}-file",
        names,
        impact=f"The {kind} file of {joined(names)} {fault}",
        cause=f"{effect}, and a restart would fail",
        short_text=f"The {kind} file of {joined(names, SHORT_NAMES_MAX)} {fault}",
        short_step="correct the file",
    ).with_steps([f"correct the {kind} file of {joined(names)}, which needs no restart"])


RULES: Final = (
    Rule(
        "access-control",
        check_access_control,
        "warning",
        "A masterless node lacks a protection that other members have, or its token file or secret "
        "file is invalid.",
        subcodes={
            "protection-differs": "Only some members require access tokens, a secret or TLS.",
            "token-file": "A node's token file has an invalid line or no tokens, or can't be read.",
            "secret-file": "A node's secret file is invalid, or can't be read.",
        },
        outlasts_wait=True,
    ),
)
