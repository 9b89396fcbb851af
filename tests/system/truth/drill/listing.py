"""The output of `incidents` for a simulated cluster, from its nodes or from a recording."""

from __future__ import annotations

from cluster.facts.pack import ChunkFacts
from cluster.observe.recording.history import RecordedHistory, read_history
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.view.model import LAB
from masterless.cli.text import incidents
from masterless.cli.text.incident_report import incident_report
from tests.system.truth.runs.late_observer import LateObserver


class Recorded(FactTimeline):
    """The facts of the nodes, from the first snapshots on."""

    def __init__(self, cluster: LateObserver) -> None:
        super().__init__()
        self._cluster, self._known = cluster, len(cluster._facts)
        self._first = cluster._snapshots()
        self.begin_us = cluster.now

    def stop(self) -> RecordedHistory:
        later = (each for each in self._cluster._facts[self._known :] if each.node != LAB)
        facts = [*self._first, *later]
        self._chunk = ChunkFacts(facts, [max(each.at, self.begin_us) for each in facts])
        self.starts, self.times, self.count = [0], [self.begin_us], len(facts)
        self.end_us = self._cluster.now
        return read_history(self)

    def read_chunk(self, chunk: int) -> ChunkFacts:
        return self._chunk


def listing(cluster: LateObserver) -> tuple[incidents.IncidentsDocument, list[str], list[str]]:
    """Return the JSON of `incidents`, the rows of its text, and the headings of its Markdown."""
    failures = cluster.failure_history()
    history = incidents.history_of_running_nodes(failures, cluster.now)
    document = incidents.build_incidents_document(failures, cluster.now, history)
    text = incidents.incidents_text(incidents.document_for_text(document, history))
    sections = [line for line in incident_report(history, []) if line.startswith("## ")]
    return document, [line for line in text if line[2:3] == ":" and line[8] == " "], sections
