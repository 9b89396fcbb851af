"""Reads the findings and facts of earlier releases, which packed their structure into strings.

This is the only module that parses the text of a finding or a fact. The phrases here are those of
older nodes and recordings, and don't follow changes to current messages.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from cluster.facts import FaultInjected
from cluster.values.findings import STILL_SERVING_PREFIX, Finding
from cluster.values.members import NOBODY, NodeId
from tui.view.model import NodeView

_ANSWERED: Final = "All is answered; "  # verbatim
_ONGOING: Final = re.compile(r"\bholds? ")  # verbatim
_STEP_ENDS: Final = (" at ", ", else ")  # verbatim
_CAUSE_END: Final = " from "  # verbatim
_FIRST_CLAUSE: Final = re.compile(r"^(?:[\w.@-]+, )*[^,]*")
"""Matches a cause up to its first comma, except for commas in a list of names."""
_DISK_FULL: Final = "the disk is full"  # verbatim
_EVERYONE: Final = "everyone"  # verbatim
_FAULT_RULES: Final = {
    "loss": re.compile(r"(\d+)% loss with ([^;]+)"),  # verbatim
    "delay": re.compile(r"(\d+) ms delay to ([^;]+)"),  # verbatim
}


def has_full_disk(node: NodeView) -> bool:
    """Return whether a node rejects writes because its disk is full."""
    return node.refusal.startswith(_DISK_FULL) if node.disk_full is None else node.disk_full


def disk_error_cause(error_text: str, reported_cause: str = "") -> str:
    """Return the cause of a disk write error, without the advice for the affected node. An older
    node doesn't report the cause, so it is parsed from the error's text.
    """
    if reported_cause:
        return reported_cause
    cause, _, rest = error_text.partition(": ")
    return rest if cause.startswith("mdb_") else cause  # Omit the name of the LMDB function.


def fault_magnitude_by_peer(fault: FaultInjected) -> tuple[tuple[NodeId, int], ...]:
    """Return the size of an injected network fault for each peer. For an older node, the sizes are
    parsed from the text in `detail`.
    """
    rule = _FAULT_RULES.get(fault.kind)
    if fault.amounts or rule is None:
        return fault.amounts
    return tuple(
        (NOBODY if peer == _EVERYONE else NodeId(peer), int(amount))
        for amount, peer in rule.findall(fault.detail)
    )


def has_legacy_format(finding: Finding) -> bool:
    """Return whether a problem report is in the format of release 0.1, which lacks the fields that
    release 0.2 added.
    """
    return not (finding.subcode or finding.next_step or finding.short_cause or finding.short_step)


def upgrade_legacy(finding: Finding) -> Finding:
    """Convert a problem report from the format of release 0.1 to the current format. The old format
    encoded some flags in the impact text.
    """
    if not has_legacy_format(finding):
        return finding
    # An adapter written for release 0.1 starts the impact with the current value of `ANSWERED`.
    impact = finding.impact.removeprefix(_ANSWERED).removeprefix(STILL_SERVING_PREFIX)
    return replace(
        finding,
        impact=impact,
        clients_served=finding.clients_served or impact != finding.impact,
        ongoing=finding.ongoing or _ONGOING.search(impact) is not None,
    )


def legacy_detail_variants(finding: Finding) -> tuple[str, ...]:
    """Return progressively shorter explanations for a problem report from release 0.1. In that
    format, one field contains both the cause and the suggested next step.
    """
    cause, _, advice = finding.cause.partition("; ")
    first = _FIRST_CLAUSE.findall(cause)[0]
    step = advice.partition("; ")[0]
    steps = dict.fromkeys((advice, step, *(step.partition(end)[0] for end in _STEP_ENDS)))
    with_step = [text for variant in steps for text in (f"{first}; {variant}", variant)]
    return (
        finding.cause,
        *(with_step if finding.must_start else ()),
        cause,
        first,
        first.partition(_CAUSE_END)[0],
        "",
    )
