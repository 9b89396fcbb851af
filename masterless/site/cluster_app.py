"""The simulated cluster inside the page, with its main buttons and its Share link."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from time import monotonic
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import SECOND
from cluster.experiments.compare.results import SCHEDULES
from cluster.observe.view.screen_names import TABS_BY_NAME
from cluster.sim.interactive.links import ReplayLink, ReplayLinkError, format_link, parse_link
from cluster.sim.simulator import START
from masterless.site.bridge import LocalSimulation
from masterless.site.cluster_cards import (
    ANSWER,
    TITLE,
    free_play_card,
    removal_text,
    replay_card,
    replay_progress,
    waiting_card,
    walk_status,
)
from masterless.site.content import (
    COLOUR_KEY,
    PLACES,
    ButtonGroup,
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
from masterless.site.controls import control_groups
from masterless.site.data_loss import explain_loss, find_lost_write
from masterless.site.experiment_player import ExperimentPlayer, StepPlace
from masterless.site.fast_forward import opening, skipping
from masterless.site.link_replay import LinkReplay
from masterless.site.page_app import DASHBOARD, LESSON_LIST, PageApp, page_diagram
from masterless.site.page_source import PageSource
from masterless.site.pictures.arrivals import ArrivalDelay
from masterless.site.pictures.arrows import with_request_arrows, with_story_arrows
from masterless.site.pictures.svg import Markup
from masterless.site.shared_links import moment_link, paced_replay, start_of_tour, step_link
from tui.action_names import Action
from tui.actions.model import Offer
from tui.app import attach_simulation, sim_dashboard_options
from tui.dashboard.actions import FaultInjector
from tui.dashboard.feed import FactSink, FactSource
from tui.dashboard.heap import configure_gc
from tui.draw.themes import AppearanceOptions
from tui.explain.followed import followed_copies
from tui.explain.rerun import action_texts
from tui.pictures.cluster.diagram import ClusterDiagram
from tui.scene import Scene, can_walk
from tui.sheets.rerun import TITLE as RERUN_TITLE

if TYPE_CHECKING:
    from talk.learn.menu import LessonMenu

FRONT_PAGE: Final = parse_link(
    "#partitions=8&rooms=0&answers_per_s=0&profile=interactive&do=4.2+writer+write"
)
"""The run that the site opens on. Its ring is small enough to name every replica. It has no rooms
and no background clients, because the page doesn't introduce them.
"""
REST_US: Final = 12 * SECOND
"""Simulated time at which the front page waits for a button. A link or a reload has to repeat the
run from its start, so the time that a visitor reads must not become a part of it.
"""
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
_RERUN: Final = PageButton("rerun", "With a master")
_RERUN_TEXT: Final = (
    "Your faults and writes run again on two designs with a master, and on one without."
)
_WALK: Final = PageButton("replay", "Replay stages", "primary")
_WALK_ACTIONS: Final[dict[str, Action]] = {"previous stage": "left", "next stage": "right"}
_RESUME: Final = PageButton("resume run", "Continue from here", "primary")
_WATCH: Final = PageButton("watch", "Watch the replay")
_SKIP_REPLAY: Final = PageButton("skip replay", "Skip the replay", "primary")
_SCHEDULE: Final = "schedule "
"""The prefix of the buttons that choose a schedule of the Compare tab."""
_TUTORIAL: Final = PageButton("tutorial", "Start the tutorial", "primary")


class PageClusterApp(PageApp):
    """The dashboard of `masterless sim`, with the page's buttons and its picture as SVG."""

    def __init__(
        self,
        link: ReplayLink,
        simulator_hash: str,
        appearance: AppearanceOptions,
        fragment: str = "",
        *,
        is_kept_step: bool = False,
    ) -> None:
        self._link, is_front_page = link, link is FRONT_PAGE
        self._awaits_link = link.tour is not None or (link.stage > 0 and link.until > 0)
        """Whether the link's step or stage has yet to be opened."""
        self._fast_forward = None if is_front_page else opening(link, is_kept_step=is_kept_step)
        """The way to the link's first moment or to the end of a skipped replay, until it is reached."""
        link = start_of_tour(link)
        self.simulation = LocalSimulation(
            link, is_seeking=lambda: bool(self.source.rewinding_to), is_paused=self._is_link_paused
        )
        self.simulation.rests_at = START + REST_US if is_front_page else 0
        self._arrivals = ArrivalDelay()
        self.shows_diagram = _opens_on_picture(link)
        """Whether the visitor has chosen the picture. Links without a small ring open the dashboard."""
        self._opens_diagram = self.shows_diagram
        self._fingerprint, self._fragment, self._origin = simulator_hash, fragment, fragment
        self._kept_place: StepPlace | None = None
        self._actions_at_look: int | None = None
        """The number of actions at the time when the visitor left an experiment for the dashboard."""
        self.source = source = PageSource(link.setup, link=link)

        async def begin(_sink: FactSink) -> tuple[FactSource, FaultInjector]:
            configure_gc()
            return source, source

        options = sim_dashboard_options(source, appearance, link)
        options = replace(options, greeting="", tutorial=True, lesson_list=lambda: self.menu)
        super().__init__(
            begin, options, now=lambda view: max(source.now, view.at), clockwork=source
        )
        attach_simulation(self, source)
        self.player = ExperimentPlayer(self, source, self.simulation.session, self._arrivals)

    @cached_property
    def menu(self) -> LessonMenu:
        """The list of lessons. Its modules are loaded only when the visitor first opens it."""
        from masterless.site.tutorial import create_lesson_list

        return create_lesson_list(self.page)

    # --- the page --------------------------------------------------------------------------------

    def fragment(self) -> str:
        if self._lesson_list is not None:
            return LESSON_LIST
        return DASHBOARD if self._opens_diagram and not self.shows_diagram else self._fragment

    def try_navigate(self, fragment: str) -> bool:
        self._lesson_list = self.menu if fragment == LESSON_LIST else None
        if fragment == self._origin:  # Share has given the same run another address.
            self._fragment, self._opens_diagram = fragment, _opens_on_picture(self._link)
        if fragment == LESSON_LIST:
            self.menu.completed.reload()
        elif fragment == DASHBOARD:
            self.press_button("dashboard")
        elif fragment != self._fragment or self._has_left_step():
            return False
        elif self._opens_diagram and not self.shows_diagram:
            self._show_diagram(is_shown=True)
        return True

    def _has_left_step(self) -> bool:
        """Return whether the visitor has left an experiment for the dashboard. Back returns to its step."""
        is_in_experiment = self.player.is_playing or self._awaits_link
        return self._fragment in self.page.places and not is_in_experiment

    def tick(self) -> None:
        if self._awaits_link and self.source.is_at_shared_moment:
            self._open_step_or_stage()
        self.player.update()
        if self._fast_forward is not None and self._has_arrived():
            self._fast_forward = None
            self.state.request_repaint()
        if not (self._awaits_link or self.state.closing or self.is_replaced):
            self._keep_place()
        super().tick()

    def _has_arrived(self) -> bool:
        source = self.source
        is_pause_due = 0 < source.pauses_at <= source.now
        is_on_the_way = source.rewinding_to or is_pause_due or self.player.is_returning
        return bool(source.began) and not is_on_the_way

    def _open_step_or_stage(self) -> None:
        self._awaits_link, tour, scene = False, self._link.tour, self._present_scene()
        if tour is not None and self.player.can_start(tour.legs[0].experiment, scene):
            self.player.return_to(tour)
        elif tour is not None:
            self.page.send("warning", text="The link's experiment cannot run in this cluster.")
        elif self.walk.try_open(scene):
            for _ in range(self._link.stage - 1):
                self.walk.try_handle_action("right")

    def _keep_place(self) -> None:
        """Store the step of the experiment, and forget it once the picture shows free play."""
        place = self.player.place
        if place is None and (self.player.is_playing or not self.shows_diagram):
            return
        if place is not None and place == self._kept_place:
            return
        self._kept_place, text = place, ""
        with suppress(ReplayLinkError):  # The run is too long for a link.
            text = (
                ""
                if place is None
                else self._format_link(step_link(self.simulation.session, place))
            )
        fragments, places = {self._origin, self._fragment}, self.page.places
        if places.get("", "") in ("", places.get(self._origin)):
            fragments.add("")  # The manual links to the front page, which has no place of its own.
        for fragment in sorted(fragments):
            self.page.keep_place(fragment, text)

    def _playing_link(self) -> LinkReplay | None:
        replay = self.simulation.replay
        is_shared = self._link is not FRONT_PAGE and not self.source.is_at_shared_moment
        return replay if replay.is_playing and is_shared else None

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
        if self.source.rewinding_to or self.source.paused or scene.frozen:
            self._arrivals.reset()
            return diagram
        return self._arrivals.apply(diagram, followed_copies(scene), monotonic())

    def status(self, scene: Scene, offers: list[Offer]) -> PageStatus:
        if self._lesson_list is not None:
            return lesson_list_status(self.menu, self.page.places)
        status = super().status(scene, offers)
        if scene.rerun is not None:
            buttons = main_buttons(*(PageButton(offer.id, offer.label) for offer in offers))
            card = plain_card(RERUN_TITLE, _RERUN_TEXT)
            actions = " › ".join(action_texts(scene.rerun.history))
            return PageStatus(picture="terminal", verdict=actions, card=card, groups=(buttons,))
        status = replace(status, picture="diagram" if self.shows_diagram else "terminal")
        if self._fast_forward is not None:
            return self._fast_forward.status(status, self.source.now)
        status = replace(status, live=bool(status.verdict) and not self.source.rewinding_to)
        status = replace(status, notice=self._page_notice(scene, status.notice))
        if self.player.is_playing:
            return self.player.status(scene)
        if scene.walk is not None and self.state.selection.screen == "overview":
            return walk_status(scene, scene.walk, status)
        if scene.stepping is not None:
            self.shows_diagram = False  # Only the dashboard draws the waiting messages.
            card = plain_card("Step mode", scene.stepping.state.sentence, story="steps")
            docked = ("run",) if scene.stepping.state.messages else ("write", "run")
            main = [PageButton(offer.id, offer.label) for offer in offers if offer.id in docked]
        elif self.source.is_at_shared_moment:
            card, main = self._card(scene), [_RESUME]
            if paced_replay(self._link) is not None:
                main.append(_WATCH)
        elif any(offer.id == _RUN_COMPARISON.id for offer in offers):
            card, main = self._card(scene), [_RUN_COMPARISON]
        else:
            card, main = self._card(scene), self._free_play_buttons(scene, offers)
        main_ids = {button.id for button in main}
        others = [offer for offer in offers if offer.id not in main_ids]
        place: Place = "more" if self.shows_diagram else "actions"
        groups = (
            *self._schedule_buttons(scene),
            *button_groups(others, PLACES | {"nodes": place}),
            *control_groups(others, place, without={"split", "add"} | (main_ids & {_WALK.id})),
            main_buttons(*main),
        )
        key = COLOUR_KEY if self.shows_diagram else ""
        return replace(status, card=card, groups=groups, instructions=key)

    def _free_play_buttons(self, scene: Scene, offers: list[Offer]) -> list[PageButton]:
        main = _main_buttons(offers)
        if self._offers_walk(scene):
            main.insert(-1, _WALK)
        if self._playing_link() is not None:
            main[-1] = _SKIP_REPLAY
        elif any(offer.id == _RERUN.id for offer in offers):
            main.insert(-1, _RERUN)
        elif self._can_play(_INTRODUCTION.id, scene):
            main.insert(-1, _INTRODUCTION)
        return main

    def _page_notice(self, scene: Scene, notice: str) -> str:
        """Add the progress of a link to the dashboard's notice, or else announce a removal."""
        if (replay := self._playing_link()) is not None:
            return f"{replay_progress(replay, is_paused=self._is_link_paused())} {notice}".strip()
        if self.shows_diagram and scene.walk is None:
            return notice or removal_text(scene)
        return notice

    def _card(self, scene: Scene) -> Card:
        copies = followed_copies(scene)
        if copies.writes and (loss := find_lost_write(self.simulation.session.simulation, scene)):
            card = plain_card(ANSWER, explain_loss(loss), caption=TITLE, story="loss")
            return highlight_data(card, copies)
        where = copies.caption.text if self.shows_diagram else ""
        if self.source.is_at_shared_moment:
            return highlight_data(waiting_card(where, self._link), copies)
        if (replay := self._playing_link()) is not None:
            return highlight_data(replay_card(replay, where), copies)
        if not self.shows_diagram and self.state.selection.screen == "compare":
            return plain_card(TITLE, "Run the same faults on each design, and compare the results.")
        if not self.shows_diagram:
            return plain_card(TITLE, "Select a node to see what you can do to it.")
        is_untouched = self.experiments.progress.run is None and not scene.view.incidents
        return free_play_card(
            scene, is_untouched=is_untouched, offers_walk=self._offers_walk(scene)
        )

    def _schedule_buttons(self, scene: Scene) -> Iterator[ButtonGroup]:
        """Offer the schedules of the Compare tab, whose names don't fit in a phone's terminal."""
        if not self.shows_diagram and self.state.selection.screen == "compare":
            chosen = scene.compare.chosen
            buttons = (
                PageButton(_SCHEDULE + name, name, chosen=name == chosen) for name in SCHEDULES
            )
            yield ButtonGroup("schedules", "Fault schedule", "actions", tuple(buttons))

    def press_button(self, name: str) -> None:
        if name not in ("share", "list", "cluster"):
            self.simulation.rests_at = 0
        if name == "share":
            self._send_share_link()
        elif name == "list":
            super().press_button(name)
        elif name == "cluster":
            self._lesson_list = None
        elif self.reruns.table is not None and name != "dashboard":
            super().press_button(name)
        elif self._lesson_list is None and self.player.is_playing and name != "dashboard":
            self._press_in_experiment(name)
        elif not self._try_press_in_shared_run(name):
            self._press_in_free_play(name)

    def _press_in_experiment(self, name: str) -> None:
        if name == "skip":
            self.player.stop()
        else:
            self.player.press_button(name)

    def _try_press_in_shared_run(self, name: str) -> bool:
        source = self.source
        if name == _RESUME.id:
            source.paused = source.is_at_shared_moment = False
        elif name == _WATCH.id and (link := paced_replay(self._link)) is not None:
            self.destination = format_link(link)
            self.leave()
        elif name == _SKIP_REPLAY.id and (replay := self._playing_link()) is not None:
            end = replay.skip()
            self.feed.playback.apply_command("live", self.feed.live_time())
            source.rewinding_to = source.pauses_at = source.pauses_at or end
            self._fast_forward = skipping(source.now, source.pauses_at)
        else:
            return False
        return True

    def _press_in_free_play(self, name: str) -> None:
        if name.startswith(_SCHEDULE):
            self.compare.try_select_schedule(name.removeprefix(_SCHEDULE))
        elif name in _EXPERIMENTS and (self.source.rewinding_to or not self.source.began):
            pass  # The page is still loading, and the simulation would refuse the first order.
        elif name in _EXPERIMENTS and self._can_play(name, self._present_scene()):
            self.player.start(_EXPERIMENTS[name])
        elif name in _WALK_ACTIONS:
            self.walk.try_handle_action(_WALK_ACTIONS[name])
        elif name == "kill":
            self._kill_a_node()
        elif name == "picture" and self._has_only_looked():
            self.destination = self._fragment
            self.leave()
        elif name in ("dashboard", "picture"):
            self._show_diagram(is_shown=name == "picture")
        elif name == "tutorial":
            self.leave()
        else:
            super().press_button(name)

    def _count_actions(self) -> int:
        """Return the number of the run's actions, without the orders that hold and release the writer."""
        done = self.simulation.session.simulation.done
        return sum(not isinstance(action, WriterOrder) for _, action in done)

    def _has_only_looked(self) -> bool:
        """Return whether the visitor has left an experiment for the dashboard, and changed nothing."""
        return self._has_left_step() and self._actions_at_look == self._count_actions()

    def _show_diagram(self, *, is_shown: bool) -> None:
        if self.player.is_playing:
            self._actions_at_look = self._count_actions()
        self.perform_offer("cancel")
        self._awaits_link = False
        self.reruns.close()
        self.player.stop()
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

    def _format_link(self, link: ReplayLink) -> str:
        return format_link(replace(link, fingerprint=self._fingerprint))

    def _displayed_link(self) -> ReplayLink:
        session, scene = self.simulation.session, self._present_scene()
        if (place := self.player.place) is not None:
            return step_link(session, place)
        if self._fast_forward is not None and (self._awaits_link or self.player.is_returning):
            return self._link
        link = moment_link(session, scene, has_hold=bool(self.experiments.progress.timers))
        screen = self.state.selection.screen
        tab = next((name for name in TABS_BY_NAME if TABS_BY_NAME[name] == screen), "")
        return link if self.shows_diagram else replace(link, tab=tab)

    def _send_share_link(self) -> None:
        """Send the page a link that opens on what the page shows, and waits there."""
        try:
            fragment = self._format_link(self._displayed_link())
        except ReplayLinkError as error:
            self.page.send("warning", text=f"This run cannot be shared, because {error}.")
        else:
            self._fragment = self.page.fragment = fragment
            self._opens_diagram = self.shows_diagram
            self.page.send("share", text=fragment)


def _opens_on_picture(link: ReplayLink) -> bool:
    return link.setup.partitions > 0 and not link.tab


def _main_buttons(offers: list[Offer]) -> list[PageButton]:
    labels = {offer.id: offer.label for offer in offers}
    split = replace(_SPLIT, disabled="split" not in labels)
    if "split" not in labels and "undo" in labels:
        split = PageButton("undo", labels["undo"])
    return [_KILL, split, replace(_ADD, disabled="add" not in labels), _TUTORIAL]
