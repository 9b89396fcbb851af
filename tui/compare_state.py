"""The state of the comparisons of designs: the Compare tab, and the replay of the user's actions."""

from __future__ import annotations

from msgspec import Struct

from cluster.config import ArchitectureName, TimeUs
from cluster.experiments.compare.cart_story import CartStory
from cluster.experiments.compare.rerun import DesignOutcome, Fate
from cluster.experiments.compare.results import Comparison, ScheduleName
from cluster.values.action_history import ActionHistory
from cluster.values.members import NOBODY, NodeId


class CompareState(Struct, frozen=True):
    """The state of the Compare tab, which `tui.dashboard.compare_player` maintains."""

    chosen: ScheduleName = "split-2-3"
    playing: ScheduleName | None = None
    found: dict[ScheduleName, Comparison] = {}
    """The latest result of each schedule. The running schedule has only its finished rows."""
    error: str = ""
    """The reason why the last run failed, or an empty string."""
    carts: tuple[CartStory, ...] = ()
    """The results of the guided demo's last experiment, once they have been simulated."""
    carts_error: str = ""
    """The reason why that simulation failed, or an empty string."""

    @property
    def finished_row_count(self) -> int:
        """Number of architectures that the running comparison has finished."""
        comparison = self.found.get(self.playing) if self.playing else None
        return len(comparison.rows) if comparison is not None else 0


RunId = tuple[ArchitectureName, NodeId]
"""A design and its first master."""


class RerunState(Struct, frozen=True):
    """The user's own actions on three designs, which `tui.dashboard.rerun_player` maintains."""

    history: ActionHistory
    at: TimeUs
    masters: tuple[NodeId, ...]
    """The first masters of the two runs. The table shows the first run."""
    live_master: NodeId
    """The master of the live cluster before the first fault, if it had one."""
    live_fates: tuple[Fate | None, ...]
    """What became of each saved write in the live cluster, as far as that is known."""
    outcomes: dict[RunId, DesignOutcome] = {}
    error: str = ""

    def run_id(self, design: ArchitectureName, master: NodeId) -> RunId:
        return design, NOBODY if design == "masterless" else master
