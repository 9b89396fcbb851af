"""The handlers of the worker process that `cluster.observe.sources.trouble_feed` starts."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.facts.envelope import Fact
from cluster.observe.recording.history import read_history
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.trouble_rows import trouble_list
from cluster.observe.sources.history_reader import HistoryReader
from cluster.observe.sources.trouble_feed import LiveSteps, PastFacts
from cluster.observe.view.trouble import READING, TroubleList


class LiveTrouble:
    def __init__(self) -> None:
        self._past: list[Fact] = []
        self._reader: HistoryReader | None = None

    def handle_command(self, request: PastFacts | LiveSteps) -> TroubleList:
        """Return the list after a request. The first live steps end the past."""
        if isinstance(request, PastFacts):
            self._past += request.facts
            return READING
        if self._reader is None:
            self._reader, self._past = HistoryReader(self._past), []
        for step in request.steps:
            self._reader.add(step.facts, step.now)
        return trouble_list(self._reader.history(request.steps[-1].now))


def recorded_trouble(path: bytes) -> TroubleList:
    with Recording(Path(os.fsdecode(path))) as recording:
        return trouble_list(read_history(recording))
