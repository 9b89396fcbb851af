"""The simulated cluster inside the page, with its main buttons and its Share link."""

from __future__ import annotations

from functools import cached_property
from time import monotonic
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.demo_key.writer import WriterOrder
from cluster.sim.interactive.links import ReplayLink, ReplayLinkError, format_link, parse_link
from masterless_addons.site.arrivals import ArrivalDelay
from masterless_addons.site.arrows import with_request_arrows, with_story_arrows
from masterless_addons.site.bridge import LocalSimulation
from masterless_addons.site.content import (
    PLACES,
    Card,
    PageButton,
    PageStatus,
    Place,
    button_groups,
    highlight_data,
    lesson_list_status,
    main_buttons,
    plain_card,
)
from masterless_addons.site.controls import control_groups
from masterless_addons.site.data_loss import explain_loss, find_lost_write
from masterless_addons.site.experiment_player import ExperimentPlayer
from masterless_addons.site.link_replay import LinkReplay, describe_action
from masterless_addons.site.page_app import LESSON_LIST, PageApp, page_diagram
from masterless_addons.site.svg import Markup
from tui.app import attach_simulation, sim_dashboard_options
from tui.dashboard.actions import FaultInjector
from tui.dashboard.feed import FactSink, FactSource
from tui.dashboard.heap import configure_gc
from tui.draw.cluster_diagram import ClusterDiagram
from tui.draw.themes import AppearanceOptions
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.names import TABS_BY_NAME, Action
from tui.offers.model import Offer
from tui.scene import Scene, WalkStop, can_walk
from tui.screens.recovery.walk_panel import stop_title
from tui.sources.simulated import SimSource
from tui.status.text.stage_text import stage_headline
from tui.view.format import capitalized

if TYPE_CHECKING:
    from talk.learn.menu import LessonMenu

FRONT_PAGE: Final = parse_link(
    "#partitions=8&rooms=0&answers_per_s=0&profile=interactive&do=4.2+writer+write"
)
"""The run that the site opens on. Its ring is small enough to name every replica. It has no rooms
and no background clients, because the page doesn't introduce them.
"""
LEAD_IN_US: Final = 2 * SECOND
"""Simulated time for which a shared run plays before its first action."""
CAPTION: Final = "masterless · a live, simulated database"
TITLE: Final = "Can you make it lose data?"
ANSWER: Final = "Yes: you made it lose data"
REPLAYING: Final = "Replaying a shared run"
_KILL: Final = PageButton("kill", "Kill a node", "bad")
_SPLIT: Final = PageButton("split", "Split the network", "warn")
_ADD: Final = PageButton("add", "Add a node")
_INTRODUCTION: Final = PageButton("introduction", "Introduction")
_EXPERIMENTS: Final = {
    "kill": "hint",
    "split": "fork",
    "add": "join",
    "introduction": "introduction",
}
"""The experiment that each main button starts."""
_RUN_COMPARISON: Final = PageButton("press run", "Run the comparison", "primary")
_WALK: Final = PageButton("replay", "Replay stages", "primary")
_WALK_ACTIONS: Final[dict[str, Action]] = {"previous stage": "left", "next stage": "right"}
_TUTORIAL: Final = PageButton("tutorial", "Start the tutorial", "primary")


class PageClusterApp(PageApp):
    """The dashboard of `masterless sim`, with the page's buttons and its picture as SVG."""

    def __init__(
        self,
        link: ReplayLink,
        simulator_hash: str,
        appearance: AppearanceOptions,
        fragment: str = "",
    ) -> None:
        self.simulation = LocalSimulation(
            link, is_seeking=lambda: bool(self.source.rewinding_to), is_paused=self._is_link_paused
        )
        self._arrivals = ArrivalDelay()
        self.shows_diagram = link.setup.partitions > 0 and not link.tab
        """Whether the visitor has chosen the picture. Links without a small ring open the dashboard."""
        self._fingerprint, self._fragment = simulator_hash, fragment
        self.source = source = SimSource(link.setup, link=link)

        async def begin(_sink: FactSink) -> tuple[FactSource, FaultInjector]:
            configure_gc()
            return source, source

        options = sim_dashboard_options(source, appearance, link)
        options = replace(options, greeting="", tutorial=True, lesson_list=lambda: self.menu)
        super().__init__(
            begin, options, now=lambda view: max(source.now, view.at), clockwork=source
        )
        attach_simulation(self, source)
        self.player = ExperimentPlayer(self, source, self._arrivals)

    @cached_property
    def menu(self) -> LessonMenu:
        """The list of lessons. Its modules are loaded only when the visitor first opens it."""
        from masterless_addons.site.tutorial import create_lesson_list

        return create_lesson_list(self.page)

    # --- the page --------------------------------------------------------------------------------

    def fragment(self) -> str:
        return LESSON_LIST if self._lesson_list is not None else self._fragment

    def try_navigate(self, fragment: str) -> bool:
        self._lesson_list = self.menu if fragment == LESSON_LIST else None
        return fragment in (LESSON_LIST, self._fragment)

    def tick(self) -> None:
        self.player.update()
        super().tick()

    def _playing_link(self) -> LinkReplay | None:
        replay = self.simulation.replay
        return replay if replay.is_playing and self.source.link is not FRONT_PAGE else None

    def _is_link_paused(self) -> bool:
        """Return whether the visitor has stopped the clock or views the past, as in the walk."""
        return self.source.paused or not self.feed.playback.is_following_live

    def _offers_walk(self, scene: Scene) -> bool:
        """Return whether the walk is a main action, as it is after a failure."""
        return self._playing_link() is None and self.shows_diagram and can_walk(scene)

    def diagram(self, scene: Scene) -> ClusterDiagram | Markup:
        if self.player.is_playing:
            return self.player.picture(scene)
        diagram = page_diagram(scene)
        if scene.walk is not None or (self._playing_link() and not scene.followed_key):
            diagram = with_story_arrows(diagram, scene)
        else:
            diagram = with_request_arrows(diagram, scene)
        if self.source.rewinding_to or scene.frozen:
            self._arrivals.reset()
            return diagram
        return self._arrivals.apply(diagram, followed_copies(scene), monotonic())

    def status(self, scene: Scene, offers: list[Offer]) -> PageStatus:
        if self._lesson_list is not None:
            return lesson_list_status(self.menu)
        status = super().status(scene, offers)
        status = replace(status, live=bool(status.verdict) and not self.source.rewinding_to)
        if (replay := self._playing_link()) is not None:
            progress = _replay_progress(replay, is_paused=self._is_link_paused())
            status = replace(status, notice=f"{progress} {status.notice}".strip())
        if self.player.is_playing:
            return self.player.status(scene)
        status = replace(status, picture="diagram" if self.shows_diagram else "terminal")
        if scene.walk is not None and self.state.selection.screen == "overview":
            return _walk_status(scene, scene.walk, status)
        if scene.stepping is not None:
            self.shows_diagram = False  # Only the dashboard draws the waiting messages.
            card = plain_card("Step mode", scene.stepping.state.sentence, story="steps")
            docked = ("run",) if scene.stepping.state.messages else ("write", "run")
            main = [PageButton(offer.id, offer.label) for offer in offers if offer.id in docked]
        elif any(offer.id == _RUN_COMPARISON.id for offer in offers):
            card, main = self._card(scene), [_RUN_COMPARISON]
        else:
            card, main = self._card(scene), _main_buttons(offers)
            if self._offers_walk(scene):
                main.insert(-1, _WALK)
            if self._can_play(_INTRODUCTION.id, scene):
                main.insert(-1, _INTRODUCTION)
        main_ids = {button.id for button in main}
        others = [offer for offer in offers if offer.id not in main_ids]
        place: Place = "more" if self.shows_diagram else "actions"
        groups = (
            *button_groups(others, PLACES | {"nodes": place}),
            *control_groups(others, place, without={"split", "add"} | (main_ids & {_WALK.id})),
            main_buttons(*main),
        )
        return replace(status, card=card, groups=groups)

    def _card(self, scene: Scene) -> Card:
        copies = followed_copies(scene)
        if copies.writes and (loss := find_lost_write(self.simulation.session.simulation, scene)):
            card = plain_card(ANSWER, explain_loss(loss), caption=TITLE, story="loss")
            return highlight_data(card, copies)
        if (replay := self._playing_link()) is not None:
            where = copies.caption.text if self.shows_diagram else ""
            return highlight_data(_replay_card(replay, where), copies)
        if not self.shows_diagram:
            return plain_card(TITLE, "Select a node to see what you can do to it.")
        where = copies.caption.text
        if self.experiments.progress.run is None and not scene.view.incidents:
            texts = (
                f"A client writes to servers, called nodes. {where}",
                "The ring divides all keys into partitions, and shows which nodes store each.",
            )
        elif self._offers_walk(scene):
            texts = (where, "Replay the stages one by one, or select a node to break it.")
        else:
            texts = (where, "Select a node for more ways to break it.")
        return highlight_data(plain_card(TITLE, *texts, caption=CAPTION), copies)

    def press_button(self, name: str) -> None:
        if name == "share":
            self._send_share_link()
        elif self.player.is_playing and name in ("skip", "dashboard", "list"):
            self.player.stop()
            self.press_button(name)
        elif self.player.is_playing:
            self.player.press_button(name)
        elif name in _EXPERIMENTS and (self.source.rewinding_to or not self.source.began):
            pass  # The page is still loading, and the simulation would refuse the first order.
        elif name in _EXPERIMENTS and self._can_play(name, self._present_scene()):
            self.player.start(_EXPERIMENTS[name])
        elif name in _WALK_ACTIONS:
            self.walk.try_handle_action(_WALK_ACTIONS[name])
        elif name == "kill":
            self._kill_a_node()
        elif name in ("dashboard", "picture"):
            self._show_diagram(is_shown=name == "picture")
        elif name == "tutorial":
            self.leave()
        elif name == "cluster":
            self._lesson_list = None
        else:
            super().press_button(name)

    def _show_diagram(self, *, is_shown: bool) -> None:
        self.perform_offer("cancel")
        if is_shown:
            self.walk.try_handle_action("live")
        if is_shown and self.source.stepping is not None:
            self.state.show_notice("Step mode needs the dashboard. Press Run to leave it.")
        if is_shown != self.shows_diagram:
            self._arrivals.reset()
        self.shows_diagram = is_shown

    def _present_scene(self) -> Scene:
        self.feed.apply_all_facts()
        return self.displayed_scene()

    def _can_play(self, button: str, scene: Scene) -> bool:
        """Return whether a main button starts its experiment. Otherwise, it only injects its fault."""
        is_idle = not (self.faults.is_injecting or self.keys.operations.busy or scene.frozen)
        is_ready = self.shows_diagram and is_idle and scene.stepping is None
        return is_ready and self.player.can_start(_EXPERIMENTS[button], scene)

    def _kill_a_node(self) -> None:
        """Kill the selected node, or else a replica of the followed key, or else any node."""
        scene = self.displayed_scene()
        running = [name for name, node in scene.view.nodes.items() if node.process == "running"]
        replicas = [name for name, copy in followed_copies(scene).nodes.items() if copy.is_replica]
        if len(running) < 2:
            self.state.show_notice("Too few nodes are running. Restart a node first.")
            return
        candidates = (scene.selected, *reversed(replicas), running[len(running) // 2])
        self._run_live(f"kill {next(name for name in candidates if name in running)}")

    def leave(self) -> None:
        self.player.stop()
        super().leave()

    def _run_live(self, command: str) -> None:
        self.feed.playback.apply_command("live", self.feed.live_time())
        self.command_line.run_command(command)

    def _send_share_link(self) -> None:
        """Send the page a link. It opens where time stands still, or else before the first action."""
        source, actions = self.source, self.simulation.session.timed_actions
        ready = ReplayLink().shown_from
        first_action = next((at for at, _ in actions if at >= ready), ready)
        if self.experiments.progress.timers:  # A link's hold would end with its last action.
            actions = (*actions, (source.now, WriterOrder("resume")))
        is_frozen = source.state().paused and not self.player.is_playing
        shown_from = source.now if is_frozen else max(ready, first_action - LEAD_IN_US)
        screen = self.state.selection.screen
        tab = next((name for name in TABS_BY_NAME if TABS_BY_NAME[name] == screen), "")
        if self.shows_diagram:
            tab = ""
        try:
            fragment = format_link(
                ReplayLink(source.setup, actions, shown_from, self._fingerprint, tab)
            )
        except ReplayLinkError as error:
            self.page.send("warning", text=f"This run cannot be shared, because {error}.")
        else:
            self._fragment = self.page.fragment = fragment
            self.page.send("share", text=fragment)


def _main_buttons(offers: list[Offer]) -> list[PageButton]:
    labels = {offer.id: offer.label for offer in offers}
    split = replace(_SPLIT, disabled="split" not in labels)
    if "split" not in labels and "undo" in labels:
        split = PageButton("undo", labels["undo"])
    return [_KILL, split, replace(_ADD, disabled="add" not in labels), _TUTORIAL]


def _replay_progress(replay: LinkReplay, *, is_paused: bool) -> str:
    state = "The shared run is paused" if is_paused else REPLAYING
    position = replay.total - len(replay.upcoming)
    return f"{state}: {position} of {replay.total}." if position > 0 else f"{state}."


def _replay_card(replay: LinkReplay, where: str) -> Card:
    """Name the link's latest action and its next one. `where` describes the followed key."""
    title, outlook = "A shared run", "This is the last action of the link."
    if replay.latest:
        title = capitalized(", ".join(map(describe_action, replay.latest)))
    if upcoming := replay.upcoming:
        outlook = f"Next: {describe_action(upcoming[0])}. Any action of yours ends the replay."
    return plain_card(title, where, outlook, caption=CAPTION)


def _walk_status(scene: Scene, stop: WalkStop, status: PageStatus) -> PageStatus:
    """Describe a stop of the walk. The card has the caption, which the terminal omits."""
    caption = pictured_story(scene, followed_copies(scene)).caption
    text = " ".join(caption.wordings[0]) if caption is not None else ""
    main = main_buttons(
        PageButton("previous stage", "Back", disabled=not stop.index),
        PageButton("next stage", "Next" if stop.index + 1 < stop.count else "Finish", "primary"),
        PageButton("live", "Return to live"),
    )
    position = f"Stage {stop_title(scene, stop)}"
    headline = stage_headline(stop.stage, stop.incident)
    card = highlight_data(plain_card(headline, text, caption=position), followed_copies(scene))
    return replace(status, verdict=f"In the past: {status.verdict}", card=card, groups=(main,))
