"""Compares the headlines of the tabs with each other, and with the faults that were injected."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from tests.system.truth.outputs import Outputs

_FAULT: Final = (
    r"split|packet loss|[\w ,@.]+? "
    r"(?:killed|paused|isolated|wiped|went silent|lost a link|lost packets|slowed down)"
)
_RECOVERY: Final = re.compile(rf"╭ Stages .*─ ({_FAULT}) at \d")
_MESSAGES: Final = re.compile(rf"^│ ({_FAULT}) +││", re.MULTILINE)
_EVENTS: Final = re.compile(rf"^│ +[✓▸–✕] ([A-Z][\w -]*?) [ ─].*─(?: ({_FAULT}))? │$")
_ACCUSED: Final = re.compile(
    r"╭ Sequence (?:(?:failure|suspicion) of (\w+)|(\w+) across the split)"
)


def _text(out: Outputs, tab: str) -> str:
    return "\n".join(out.tabs[f"{tab} at 120 columns"].lines())


def incident_in_headlines(out: Outputs) -> Iterator[str]:
    """Check that the Overview and Messages describe the incident of the Recovery tab."""
    recovery = _RECOVERY.search(_text(out, "recovery"))
    if recovery is None:
        return
    listed = _MESSAGES.search(_text(out, "messages"))
    if listed is not None and listed[1] != recovery[1]:
        yield f"Recovery describes {recovery[1]!r}, but Messages lists {listed[1]!r}"
    strip = re.search(rf"╭ 5 Recovery .*─ ({_FAULT}) [\d.]+ \w+ ago", _text(out, "overview"))
    words = set(recovery[1].split())
    if strip is not None and not words <= set(strip[1].replace(",", "").split()):
        yield f"Recovery describes {recovery[1]!r}, but the Overview {strip[1]!r}"


def culprit_in_headlines(out: Outputs) -> Iterator[str]:
    """Check that the diagram of Messages accuses a node that is down, or outside the largest side."""
    incidents = out.json["incidents"]
    if out.json["architecture"] is None or not incidents:
        return
    culprits = {each["subject"] for each in incidents}
    for tab, frame in out.tabs.items():
        for match in _ACCUSED.finditer("\n".join(frame.lines())):
            if (name := match[1] or match[2]) not in culprits:
                yield f"the incidents are about {sorted(culprits)}, but {tab} accuses {name}"


def stages_in_events(out: Outputs) -> Iterator[str]:
    """Check that Events lists the stages of each incident in the order of the Recovery tab."""
    order = re.findall(
        r"^│[ ▸]\d+ [ ✓▸–✕] ([A-Z][\w-]*(?: [a-z]+)?)", _text(out, "recovery"), re.MULTILINE
    )
    previous = -1
    for heading in filter(None, map(_EVENTS.match, _text(out, "events").splitlines())):
        if heading[2]:  # The first heading of an incident names its fault.
            previous = -1
        if heading[1] in order:
            if order.index(heading[1]) <= previous:
                yield f"Events lists {heading[1]} after {order[previous]}"
            previous = order.index(heading[1])
