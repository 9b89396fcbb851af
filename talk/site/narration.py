"""Plays the visitor's first kill and first split slowly, with one sentence for each recovery stage.

A sentence appears only after its stage has begun in the simulated cluster. Simulated time then almost
stops while the visitor reads. The caller supplies the real time, and applies `speed`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import Incident, StageName
from cluster.config import TimeUs
from talk.site.content import Card, plain_card
from tui.screens.panels.stages import TERMS

READING_S: Final = 4.0
"""Real seconds for which a sentence stays, at least."""
READING_SPEED: Final = 0.01
DETECTION_SPEED: Final = 0.2
_DETECTION: Final = ("silent", "suspected")
_OUTAGE: Final = (*_DETECTION, "dead", "hints", "rebuilt")
"""The stages whose sentences are true only while the fault lasts."""


class Script(NamedTuple):
    caption: str
    remedies: tuple[str, ...]
    """The verbs of the commands that end the fault."""
    remedy_label: str
    next_step: str
    sentences: dict[StageName, str]


SCRIPTS: Final = {
    "kill": Script(
        caption="You killed {node}",
        remedies=("start",),
        remedy_label="Restart {node}",
        next_step="Next, split the network or start the tutorial.",
        sentences={
            "silent": "{node} has stopped, but the other nodes haven't noticed yet.",
            "suspected": "{node} didn't answer a routine check, so a node suspects that it has failed.",
            "dead": "{node} stayed silent, so it is declared dead, and the news spreads from node to node.",
            "hints": "Other nodes keep the writes that {node} misses, as notes called hints.",
            "rebuilt": "{node} is still down, so other nodes take over its share of the data from the remaining copies.",
            "back": "{node} is running again, and announces that to the other nodes.",
            "returned": "{node} receives the writes that it missed.",
            "trees clean": "The nodes compare their copies of the data, and repair any differences.",
            "one view": "The nodes agree again, and no master had to coordinate the recovery.",
        },
    ),
    "partition": Script(
        caption="You split the network",
        remedies=("heal", "reconnect"),
        remedy_label="Heal the network",
        next_step="Next, start the tutorial, or select a node to try other faults.",
        sentences={
            "silent": "No message can cross between the two sides, but no node has noticed yet.",
            "suspected": "Routine checks across the split get no answer, so nodes begin to suspect the other side.",
            "dead": "A split looks the same as a crash, so each side declares the other dead.",
            "hints": "Nodes keep the writes that the other side misses, as notes called hints.",
            "rebuilt": "The larger side stops waiting, and makes new copies of the data that it has.",
            "back": "Messages cross again, and each side finds out that the other is alive.",
            "returned": "The sides exchange the writes that they missed, and keep both values if two conflict.",
            "trees clean": "The nodes compare their copies of the data, and repair any differences.",
            "one view": "The two sides are one cluster again, and no master had to coordinate the merge.",
        },
    ),
}
"""The script for each kind of fault."""


class Narration:
    """The explanation of one fault, from its injection until the cluster has recovered."""

    def __init__(self, fault: str, node: str, injected_at: TimeUs, now_s: float) -> None:
        self.script, self.node = SCRIPTS[fault], node
        self.stage: StageName = "silent"
        self.speed = READING_SPEED
        self.is_remedied = False
        """Whether the visitor has ended the fault."""
        self._fault, self._injected_at, self._shown_s = fault, injected_at, now_s

    @property
    def is_finished(self) -> bool:
        return self.stage == "one view"

    @property
    def awaits_remedy(self) -> bool:
        return not self.is_remedied and self.stage not in _DETECTION

    def card(self) -> Card:
        caption = self.script.caption.format(node=self.node)
        if self.speed < 1:
            caption += " · slow motion"
        sentence = self.script.sentences[self.stage].format(node=self.node)
        next_step = self.script.next_step if self.is_finished else ""
        story = "recovery" if self.is_remedied else self._fault
        title = TERMS[self.stage].title
        return plain_card(title, sentence, next_step, caption=caption, story=story)

    def advance(self, incidents: Sequence[Incident], now_s: float) -> None:
        """Move to the next stage that has begun, if the visitor has had time to read this one."""
        is_outdated = self.is_remedied and self.stage in _OUTAGE
        if now_s - self._shown_s < READING_S and not is_outdated:
            return
        self.speed = DETECTION_SPEED if self.stage in _DETECTION or is_outdated else 1.0
        for incident in incidents:
            is_ours = incident.fault == self._fault and incident.began >= self._injected_at
            if is_ours and (stage := self._next_stage(incident)) is not None:
                self.stage, self._shown_s = stage, now_s
                self.speed = 1.0 if self.is_finished else READING_SPEED
                return

    def _next_stage(self, incident: Incident) -> StageName | None:
        """Return the next stage, once it has begun. Stages overlap, but are explained in order."""
        if self.is_remedied and incident.stage("dead").began and not incident.stage("back").began:
            return None  # The incident of a removed node has ended, and reopens at its return.
        names = list(self.script.sentences)
        for name in names[names.index(self.stage) + 1 :]:
            stage = incident.stage(name)
            if (name in _OUTAGE) == self.is_remedied:
                continue
            if name == "one view":
                return name if incident.ended else None
            if not stage.skipped:
                return name if stage.began else None
        return None
