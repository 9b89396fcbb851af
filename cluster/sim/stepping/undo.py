"""Undo for step mode: restore a snapshot, and repeat the steps that followed it except the last."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.sim.stepping.snapshot import Snapshot

REPLAY_INPUTS_MAX: Final = 1_000
"""Number of inputs to the nodes after which a new snapshot is taken. It bounds the time of an undo."""
SNAPSHOTS_MAX: Final = 32


class _UndoCheckpoint(NamedTuple):
    actions: int
    inputs: int
    snapshot: Snapshot


class UndoCheckpoints:
    """The snapshots of a simulation since step mode began."""

    def __init__(self) -> None:
        self._saved: list[_UndoCheckpoint] = []

    def save_if_due(self, simulation: object, action_count: int, input_count: int) -> None:
        """Take a snapshot before a step, unless a recent one exists. `action_count` and `input_count` are the
        numbers of user actions and of node inputs so far.
        """
        if not self._saved or input_count - self._saved[-1].inputs > REPLAY_INPUTS_MAX:
            self._saved.append(
                _UndoCheckpoint(action_count, input_count, Snapshot(simulation, excluded=self))
            )
        if len(self._saved) > SNAPSHOTS_MAX:
            del self._saved[1]

    def try_restore(self, action_count: int) -> bool:
        """Restore the latest snapshot that includes at most this many actions. Return False if there
        is none.
        """
        kept = [saved for saved in self._saved if saved.actions <= action_count]
        if kept:
            self._saved = kept
            kept[-1].snapshot.restore()
        return bool(kept)

    def clear(self) -> None:
        self._saved = []
