"""The live caption of each chapter, which is a picture that combines neighbouring stages.

Such a caption states an event and a rule instead of progress, so it is true from the picture's first
arrow to its last. After a return, the event is the followed key's repair. The stages' own captions appear in the walk and on the Recovery tab.
"""

from __future__ import annotations

from typing import Final, Literal

from cluster.analysis.incidents.model import StageName
from cluster.config import SECOND
from cluster.observe.details.key_copies import key_copies
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.liveness import has_returned
from cluster.observe.state.nodes.stability import is_mere_suspicion, is_symptom
from cluster.observe.view.episodes.model import EpisodeId
from cluster.observe.view.model import ClusterView
from cluster.util.memo import cached
from cluster.values.faults import IMPAIRING
from tui.explain.caption.faults import (
    DRAIN_RULE,
    UNRELIABLE_NETWORK,
    slow_replica_caption,
    split_caption,
)
from tui.explain.caption.merges import CRDT_RULE, concurrent_updates
from tui.explain.caption.moment import Caption, caption, observe_moment
from tui.explain.caption.values import HINTED_HANDOFF_RULE, SPLIT_BRAIN_RULE
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures import join_or_drain_picture, stage_picture
from tui.explain.stage_pictures.anti_entropy import repair_caption
from tui.explain.stage_pictures.hints import follows_mergeable_value, lacked_followed_key
from tui.explain.stage_pictures.key_repairs import MECHANISMS, key_name, repair_after_return
from tui.explain.stage_pictures.model import StageContext, stage_of
from tui.explain.stage_pictures.partitions import is_leave
from tui.explain.stage_pictures.parts import arrival_meaning, values_text
from tui.explain.stage_pictures.rejoin import return_clause

ChapterKind = Literal[
    "detection", "failover", "hints", "loss", "rebuild", "return", "join", "drain"
]
_RESULT_WAIT_US: Final = 3 * SECOND
"""Longest time after a return for which the caption's first line waits for the followed key."""


@cached(by_identity=3)
def chapter_caption(
    view: ClusterView, kind: ChapterKind, source: IncidentAccount | EpisodeId
) -> Caption:
    if isinstance(source, EpisodeId):
        return _join_or_drain(view, source)
    if kind == "failover":
        return _brief_stage_caption(view, source, "promoted")
    if kind == "loss":
        return repair_caption(stage_of(view, source, "hints"), None)
    if kind == "rebuild":
        return _rebuild(view, source)
    if text := _poor_links(view, kind, source):
        return text
    if kind == "hints":
        first = f"Each write that {_absent_name(source)} misses leaves a hint."
        text = caption("hinted handoff", "warn", (first, HINTED_HANDOFF_RULE))
        return text.about("unreachable", source.subjects)
    return _return(view, source) if kind == "return" else _detection(view, source)


def _poor_links(view: ClusterView, kind: ChapterKind, incident: IncidentAccount) -> Caption | None:
    """Return one caption for all the brief incidents that lost or late packets cause."""
    if incident.is_network_wide:
        return None if kind == "return" else UNRELIABLE_NETWORK
    faults = [each for each in view.incident_log.cluster.faults if each.kind in IMPAIRING]
    might_be_down = not incident.fault and incident.stage("dead").began
    if not faults or might_be_down or incident.fault not in ("", *IMPAIRING):
        return None
    if architecture_of(view) == "masterless" and all(each.kind == "delay" for each in faults):
        slow = dict.fromkeys(each.subject for each in faults if each.subject in view.nodes)
        return slow_replica_caption(list(slow))
    return UNRELIABLE_NETWORK


def _absent_name(incident: IncidentAccount) -> str:
    return "one side" if incident.sides else incident.subject


def _brief_stage_caption(view: ClusterView, incident: IncidentAccount, name: StageName) -> Caption:
    text = stage_picture(view, incident, incident.stage(name), view.followed.key).caption
    return text._replace(wordings=text.wordings[-1:])


def _detection(view: ClusterView, incident: IncidentAccount) -> Caption:
    # An observer recognizes a split only after some seconds, and then keeps the second sentence.
    if incident.fault in ("partition", "isolate") and not incident.false_alarm:
        return split_caption(incident.subjects)
    if incident.is_announced:
        return _brief_stage_caption(view, incident, "dead")
    first = "The network split." if incident.sides else _silence(incident)
    if is_repeated := is_symptom(view, incident):
        first = "Pings keep going unanswered."
    might_relapse = is_repeated or (is_mere_suspicion(incident) and not incident.ended)
    text = caption("suspect", "warn", (first, "Unanswered pings make a node suspect, then dead."))
    if view.is_stopped:
        text = caption("probe", "bad", (first, "No node is left to probe it."))
    elif incident.false_alarm and not might_relapse:
        text = caption("suspect", "good", ("That was a false alarm.", "A suspect that replies in time stays alive."))  # fmt: skip
    return text.about("unreachable", incident.subjects)


def _silence(incident: IncidentAccount) -> str:
    """Return how a node went silent. Its peers can't distinguish these faults from a crash."""
    if incident.wiped:
        return f"{incident.subject} went silent, and its disk was erased."
    if incident.fault == "pause":
        return f"{incident.subject} was paused, so it went silent."
    return f"{incident.subject} went silent."


def _rebuild(view: ClusterView, incident: IncidentAccount) -> Caption:
    if incident.stage("rebuilt").missing:
        return _brief_stage_caption(view, incident, "rebuilt")
    first = f"The ring dropped {_absent_name(incident)}."
    text = caption("Re-replication", "plain", (first, "Re-replication builds new replicas."))
    return text.about("absent", incident.subjects)


def _return(view: ClusterView, incident: IncidentAccount) -> Caption:
    stage = stage_of(view, incident, "returned")
    if stage.lost_hint is not None and not (incident.removed or incident.missing_partitions):
        return repair_caption(stage, repair_after_return(stage))
    term, rule = _repair_rule(view, incident)
    if incident.sides or incident.is_network_wide or not has_returned(view, incident, view.at):
        text = caption(term, "good", ("The network has healed.", rule)).stating(Meaning("healed"))
    else:
        text = caption(term, "good", (f"{return_clause(stage)}.", rule))
        text = text.about("running", [incident.subject])
    text = _with_result_first(stage, text)
    is_loss = incident.missing_partitions or term == "split brain"
    return text._replace(tone="bad") if is_loss else text


def _with_result_first(stage: StageContext, text: Caption) -> Caption:
    """Replace the first sentence of a return by what has happened to the followed key. That sentence
    is empty while the repair is expected, because another one would be gone before it is read.
    """
    (event, rule), repair = text.wordings[0], repair_after_return(stage)
    change = repair.change if repair is not None else None
    if stage.architecture != "masterless":
        return text
    if follows_mergeable_value(view := stage.view):
        moment = observe_moment(view, view.at, key_copies(view, stage.key, view.at), None, None)
        return concurrent_updates(moment) or text
    if stage.subject and repair is not None and repair.values:
        source = f"{repair.source}'s hint" if repair.kind == "hint" else repair.source
        result = f"{return_clause(stage)}, and got {values_text(repair.values)} from {source}."
        meaning = repair.meaning
    elif stage.is_split and change is not None and len(change.after) > 1:
        result = f"After the heal, {key_name(stage)} kept {values_text(sorted(change.after))}."
        meaning = arrival_meaning(change)
    else:
        is_expected = (
            len(stage.episode.writes) > 1 if stage.is_split else lacked_followed_key(stage)
        )
        is_early = stage.view.at < stage.other("back").record.began + _RESULT_WAIT_US
        return text._replace(wordings=(("", rule),)) if is_expected and is_early else text
    return text._replace(wordings=((result, rule), (event, rule))).stating(*text.meanings, meaning)


def _repair_rule(view: ClusterView, incident: IncidentAccount) -> tuple[str, str]:
    """Return the term and the sentence for what happens to the data after a return."""
    architecture, election = architecture_of(view), incident.stage("promoted")
    if incident.missing_partitions:
        return "replica", "A key survives only while one replica does."
    if architecture in ("single", "primary"):
        return "gossip", "Such news spreads by gossip."
    if architecture == "failover" and incident.sides and election.ended and not election.overtaken:
        return "split brain", SPLIT_BRAIN_RULE
    if architecture != "masterless":
        return "master", "Each follower takes the data of the master."
    if incident.sides and follows_mergeable_value(view):
        return "CRDT", CRDT_RULE
    if incident.sides:
        return "siblings", "Conflicting values are kept as siblings."
    if incident.removed or incident.wiped:
        return "replicas", "A node copies its missing replicas from its peers."
    repair = repair_after_return(stage_of(view, incident, "returned"))
    if repair is not None and MECHANISMS[repair.kind].stage != "returned":
        return "anti-entropy", "Reads and anti-entropy repair what no hint has delivered."
    return "Hinted handoff", "Hinted handoff delivers the writes that a node missed."


def _join_or_drain(view: ClusterView, episode: EpisodeId) -> Caption:
    name, is_masterless = episode.subject, architecture_of(view) == "masterless"
    if episode.kind == "drain":
        if not is_masterless:
            return join_or_drain_picture(view, episode, view.followed.key).caption
        if is_leave(view, episode):
            sentences = (
                f"{name} was told to leave.",
                "It exits after a drain, which moves its replicas.",
            )
            return caption("drain", "plain", sentences).about("drain", [name])
        first = f"{name} was told to drain."
        return caption("drain", "plain", (first, DRAIN_RULE)).about("drain", [name])
    term, rule = "gossip", "Such news spreads by gossip."
    if is_masterless:
        term, rule = "Rebalancing", "Rebalancing moves replicas to a new node."
    return caption(term, "plain", (f"{name} joined the cluster.", rule)).about("running", [name])
