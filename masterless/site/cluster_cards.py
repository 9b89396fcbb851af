"""Writes the card beside the cluster's picture during free play, a shared run and the walk."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.liveness import has_exited
from cluster.observe.wording.stage_text import stage_headline
from cluster.sim.interactive.links import ReplayLink
from cluster.util.grammar import capitalized, joined, singular_or_plural
from masterless.site.content import (
    COLOUR_KEY,
    Card,
    PageButton,
    PageStatus,
    highlight_data,
    main_buttons,
    plain_card,
)
from masterless.site.link_replay import LinkReplay, describe_action
from tui.dashboard.demo.remarks import countdown_texts
from tui.explain.followed import followed_copies
from tui.explain.forecast import upcoming_events
from tui.explain.pictured_story import pictured_story
from tui.panels.stages.walk_panel import stop_title
from tui.scene import Scene
from tui.stage_state import WalkStop

CAPTION: Final = "masterless · a live, simulated database"
TITLE: Final = "Can you make it lose data?"
ANSWER: Final = "Yes: you made it lose data"
REPLAYING: Final = "Replaying a shared run"
SHARED: Final = "A shared run"
_DEFINITIONS: Final = {"gossip": "Gossip is news that the nodes pass on to each other."}
"""The terms of the stages' captions that no experiment defines. The terminal has a glossary."""


def free_play_card(scene: Scene, *, is_untouched: bool, offers_walk: bool) -> Card:
    copies = followed_copies(scene)
    where = copies.caption.text
    if advice := _removal_advice(scene):
        texts = (where, advice)
    elif is_untouched:
        texts = (
            f"A client writes to servers, called nodes. {where}",
            "The ring divides all keys into partitions, and shows which nodes store each.",
        )
    elif offers_walk:
        texts = (where, "Replay the stages, or select a node.")
    else:
        texts = (where, "Select a node for more ways to break it.")
    return highlight_data(plain_card(TITLE, *texts, caption=CAPTION * is_untouched), copies)


def _removal_advice(scene: Scene) -> str:
    """Return the action that prevents the announced removal, or "" if none is announced."""
    if not any(countdown_texts(scene)):
        return ""
    name = next(each.nodes[0] for each in upcoming_events(scene) if each.counts_down_to_removal)
    if has_exited(scene.view, name, scene.now):
        action = f"Restart {name}"
    elif scene.view.nodes[name].process == "paused":
        action = f"Resume {name}"
    else:
        action = "Heal the network"
    return f"{action} before the removal, and {name} receives the writes it missed."


def removal_text(scene: Scene) -> str:
    """Announce the removal of a dead node, and then report it until the node returns.

    This is a notice, because a phone's card scrolls away while the visitor uses a node's actions.
    """
    for countdown in countdown_texts(scene):
        return countdown
    incidents = (each for each in incident_accounts(scene.view, scene.now) if each.removed)
    away = (each.subject for each in incidents if not each.stage("back").began and not each.sides)
    if removed := sorted({name for name in away if has_exited(scene.view, name, scene.now)}):
        was, its = (
            singular_or_plural(removed, "was", "were"),
            singular_or_plural(removed, "its", "their"),
        )
        return (
            f"{joined(removed)} {was} removed from the ring. Other nodes take over {its} replicas."
        )
    return ""


def waiting_card(where: str, link: ReplayLink) -> Card:
    moment = "the moment that was shared" if link.until else "the end of the replay"
    return plain_card(SHARED, where, f"The run waits at {moment}.", caption=CAPTION)


def replay_progress(replay: LinkReplay, *, is_paused: bool) -> str:
    state = "The shared run is paused" if is_paused else REPLAYING
    position = replay.total - len(replay.upcoming)
    return f"{state}: {position} of {replay.total}." if position > 0 else f"{state}."


def replay_card(replay: LinkReplay, where: str) -> Card:
    """Name the link's latest action and its next one. `where` describes the followed key."""
    title, outlook = SHARED, "This is the last action of the link."
    if replay.latest:
        title = capitalized(", ".join(map(describe_action, replay.latest)))
    if upcoming := replay.upcoming:
        outlook = f"Next: {describe_action(upcoming[0])}. Any action of yours ends the replay."
    return plain_card(title, where, outlook, caption=CAPTION)


def walk_status(scene: Scene, stop: WalkStop, status: PageStatus) -> PageStatus:
    """Describe a stop of the walk. The card has the caption, which the terminal omits."""
    copies = followed_copies(scene)
    caption = pictured_story(scene, copies).caption
    text = " ".join(caption.wordings[0]) if caption is not None else ""
    main = main_buttons(
        PageButton("previous stage", "Back", disabled=not stop.index),
        PageButton("next stage", "Next" if stop.index + 1 < stop.count else "Finish", "primary"),
        PageButton("live", "Return to live"),
    )
    position = f"Stage {stop_title(scene, stop)}"
    headline = stage_headline(stop.stage, stop.incident)
    undefined = (term for term in _DEFINITIONS if term in text and f"called {term}" not in text)
    definitions = (_DEFINITIONS[term] for term in undefined)
    card = plain_card(
        headline, text, *definitions, _temporary_copies_text(copies), caption=position
    )
    card = highlight_data(card, copies)
    return replace(
        status,
        verdict=f"In the past: {status.verdict}",
        card=card,
        groups=(main,),
        instructions=COLOUR_KEY,
    )


def _temporary_copies_text(copies: KeyCopies) -> str:
    """Explain the note on the nodes that still store the key, although they aren't its replicas."""
    if not any(copy.is_temporary for copy in copies.nodes.values()):
        return ""
    return "A temporary copy is on a node that isn't a replica, and will be deleted."
