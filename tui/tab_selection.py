"""What the user has chosen within the tabs and the sheets."""

from __future__ import annotations

from msgspec import Struct

from cluster.observe.details.metrics import PlotName
from cluster.observe.traces.traffic_ranking import TrafficKey
from cluster.observe.view.application import ProcessName
from tui.stage_state import StageSelection


class TabSelection(Struct, frozen=True, kw_only=True):
    """The part of the dashboard's `Selection` that painters read."""

    room: str = ""
    """The room that is selected on the Rooms tab, or an empty string."""
    application: str = ""
    """The selected application of an Erlang node. An empty string selects the first."""
    plot: PlotName | None = None
    """The enlarged chart, or None to show as many charts as fit."""
    scroll: int = 0
    """Scroll offset in rows, from the end of a log or from the start of a sheet."""
    partition: int | None = None
    """The partition that is selected on the Ring tab."""
    term: str = ""
    """The word whose definition is shown. Empty if the sheet is closed."""
    ring: str = ""
    """The name of the external system's ring to show. If it is empty, the worst ring is shown."""
    group: int = 0
    """The index of the first group that the Members tab shows."""
    followed_process: ProcessName | None = None
    """The name that the user follows, or None to follow the most notable name."""
    traffic_row: TrafficKey | None = None
    """The selected row of an application's traffic table."""
    stage: StageSelection | None = None
    """The stage that the Recovery tab draws, or None to follow the running stage."""
    is_enlarged: bool = False
    """Whether the user wants the followed key's large picture in place of the Overview's panels."""
