"""States the effect on clients for the quorums that the user has chosen, instead of the default ones."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.observe.health.findings import Entry, HealthReport, entry_of
from cluster.observe.health.problems.clients import effect_with_other_quorums
from cluster.observe.health.statements import info_finding
from cluster.observe.state.assessment import assess
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.finding_text import uncapitalize
from cluster.values.key_requests import Quorums


def with_own_quorums(
    report: HealthReport, view: ClusterView, now: int, quorums: Quorums
) -> HealthReport:
    """Return the report with the effect on the user's own requests, if that effect is another one."""
    if not (quorums.r or quorums.w):
        return report
    nodes = {
        name: replace(
            node,
            read_quorum=node.read_quorum and (quorums.r or node.read_quorum),
            write_quorum=node.write_quorum and (quorums.w or node.write_quorum),
            figures=node.figures.without_failures(),
        )
        for name, node in view.nodes.items()
    }
    own = effect_with_other_quorums(assess(replace(view, nodes=nodes), now), assess(view, now))
    if own.kind == "unknown" or own.short == report.effect.short:
        return report
    chosen = " and ".join(f"{name}={n}" for name, n in (("R", quorums.r), ("W", quorums.w)) if n)
    text, short, shortest = (
        f"With {chosen}, {uncapitalize(each, view.nodes)}"
        for each in (own.text, own.short, own.shortest or own.short)
    )
    finding = info_finding("client-effect", text, short, subcode=own.kind, nodes=own.nodes)
    return replace(
        report,
        entries=_with_effect(report.entries, entry_of(finding)),
        headlines=_with_effect(report.headlines, entry_of(finding)),
        effect=own._replace(text=text, short=short, shortest=shortest),
    )


def _with_effect(entries: tuple[Entry, ...], effect: Entry) -> tuple[Entry, ...]:
    """Replace the entries that say which requests fail, but never one about lost data."""
    result: list[Entry] = []
    for entry in entries:
        is_replaced = entry.rule.part == "effect" and not entry.rule.concerns_data
        if not (is_replaced and effect in result):
            result.append(effect if is_replaced else entry)
    return tuple(result)
