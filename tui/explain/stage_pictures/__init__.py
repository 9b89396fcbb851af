"""The pictures of the recovery stages: which nodes did a stage's work, and with which messages.

A picture is derived from an incident's episode (`cluster.observe.view.episodes`), and has only what the nodes
reported. It follows one example, which is the followed key wherever a message carried that key,
and it counts the rest. It has no size, so the Overview, the Recovery tab, lessons and the story list
can all draw it.

Every mark has a `Meaning` (`tui.explain.meaning`), which the tests compare with the simulator. To add
a mark:

1. If no `Report` has the data, add a `ReportKind` in `cluster/observe/view/episodes/model.py`, and
   derive the report from a fact in `cluster/observe/fold/episodes/reports.py`.
2. Find the stage's function in `_PICTURES`. Read the reports with `StageContext.reports`, which omits those
   that follow the stage's end.
3. Build the mark with `arrows`, `marks` or `note` from `parts`, and list its labels from longest to
   shortest. A label can name only the nodes, numbers and values of its meaning. The Recovery tab
   and the walk draw `steps` if they fit, and the live Overview draws `brief_steps`.
4. For a new `MarkKind`, add a rule to `RULES` in `tests/system/truth/judges/picture_judge.py`.

Invariants
----------

- `key_repairs` alone decides which message brought the followed key to a node. It reads the
  receiver's own log (`cluster.protocol.store.arrivals`). Nodes before version 0.11 have no such log, so only
  for them is the sender inferred from the copies.
- The walk and the Recovery tab take the copies at the end of a stage from the same snapshot. Polls
  that arrive late correct that snapshot.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.masters import architecture_of
from cluster.observe.view.episodes.model import END, Episode, EpisodeId, episode_id_of
from cluster.observe.view.model import ClusterView
from cluster.util.memo import IdentityCache
from tui.explain.stage_pictures import anti_entropy, detection, hints, masters, partitions, rejoin
from tui.explain.stage_pictures.model import StageContext, StagePicture

_PICTURES: Final[dict[StageName, Callable[[StageContext], StagePicture]]] = {
    "silent": detection.silent,
    "suspected": detection.suspect,
    "dead": detection.dead,
    "promoted": masters.failover,
    "covered": masters.failover,
    "hints": hints.keep_hints,
    "rebuilt": partitions.re_replicate,
    "back": rejoin.rejoin,
    "returned": hints.hinted_handoff,
    "trees clean": anti_entropy.anti_entropy,
    "one view": rejoin.converged,
}
_DETECTION: Final = ("silent", "suspected", "dead")
_CACHE: Final = IdentityCache[StagePicture](32)


def stage_picture(
    view: ClusterView, incident: IncidentAccount, record: IncidentStage, key: str
) -> StagePicture:
    """Return the picture of a stage that has begun. `key` is the followed key, or an empty string."""
    episode_id = episode_id_of(incident)
    episode = view.episodes.find(episode_id) or Episode(episode_id)

    snapshot = episode.snapshots.get(record.name) if record.ended else None

    def derive() -> StagePicture:
        stage = StageContext(view, episode, incident, record, key, architecture_of(view))
        return _PICTURES[record.name](stage)._replace(snapshot=snapshot)

    if snapshot is not None and record.name in _DETECTION:
        # The episode changes with every hint, but only a further report can change these pictures.
        return _CACHE.get(snapshot, (record, len(episode.reports), incident.false_alarm), derive)
    others = view.incidents if record.name == "one view" else ()  # Its caption mentions them.
    shows_live_hints = record.name == "hints" and not record.ended
    hinted = [node.hints for node in view.nodes.values()] if shows_live_hints else []
    sources = episode, incident, view.followed, others
    return _CACHE.get_for_all(sources, (record, key, *hinted), derive)


def join_or_drain_picture(view: ClusterView, episode_id: EpisodeId, key: str) -> StagePicture:
    """Return the picture of a join or a drain, which has no stages."""
    episode = view.episodes.find(episode_id) or Episode(episode_id)

    def derive() -> StagePicture:
        record = IncidentStage("rebuilt", episode_id.began, episode.ended)
        stage = StageContext(view, episode, None, record, key, architecture_of(view))
        draw = partitions.join if episode_id.kind == "join" else partitions.drain
        return draw(stage)._replace(snapshot=episode.snapshots.get(END))

    return _CACHE.get(episode, key, derive)
