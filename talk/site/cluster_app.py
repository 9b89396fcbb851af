"""The simulated cluster inside the page, with its main buttons and its Share link."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from time import monotonic
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.sim.interactive.links import (
    DEFAULT_SETUP,
    ReplayLink,
    ReplayLinkError,
    format_link,
    replay_notice_text,
)
from cluster.values.fault_actions import FaultAction, FaultRequest, requested_fault
from talk.site.bridge import LocalSimulation
from talk.site.content import (
    Card,
    PageButton,
    PageStatus,
    button_groups,
    lesson_list_status,
    main_buttons,
    plain_card,
)
from talk.site.narration import SCRIPTS, Narration
from talk.site.page_app import LESSON_LIST, PageApp
from tui.app import attach_simulation, sim_dashboard_options
from tui.dashboard.actions import FaultInjector
from tui.dashboard.feed import FactSink, FactSource
from tui.dashboard.heap import configure_gc
from tui.draw.themes import AppearanceOptions
from tui.names import TABS_BY_NAME
from tui.offers.model import Offer
from tui.scene import Scene
from tui.sources.simulated import SimSource

if TYPE_CHECKING:
    from talk.learn.menu import LessonMenu

LEAD_IN_US: Final = 2 * SECOND
"""Simulated time for which a shared run plays before its first action."""
WELCOME: Final = plain_card(
    "Break this database",
    "Each box is a simulated server, called a node. Stop one, and watch what the others do.",
    "The ring is the data, in 64 parts. A node marked 41/64 has copies of 41 parts.",
)
_KILL: Final = PageButton("kill", "Kill a node", "bad")
_SPLIT: Final = PageButton("split", "Split the network", "warn")
_TUTORIAL: Final = PageButton("tutorial", "Start the tutorial", "primary")


class _ReportingSource(SimSource):
    """A simulation that reports each fault of the visitor. A link's faults don't pass through here."""

    on_fault: Callable[[FaultAction], None]

    async def apply_fault(self, request: FaultRequest) -> str:
        notice = await super().apply_fault(request)
        self.on_fault(requested_fault(request))
        return notice


class PageClusterApp(PageApp):
    """The dashboard of `masterless sim`, with the page's buttons."""

    def __init__(
        self,
        link: ReplayLink,
        simulator_hash: str,
        appearance: AppearanceOptions,
        fragment: str = "",
    ) -> None:
        self.simulation = LocalSimulation()
        self.narration: Narration | None = None
        self._fingerprint, self._fragment = simulator_hash, fragment
        self.source = source = _ReportingSource(link.setup, link=link)
        source.on_fault = self._narrate_fault

        async def begin(_sink: FactSink) -> tuple[FactSource, FaultInjector]:
            configure_gc()
            return source, source

        options = sim_dashboard_options(source, appearance, link)
        options = replace(
            options,
            greeting=replay_notice_text(link, simulator_hash),
            tutorial=True,
            lesson_list=lambda: self.menu,
        )
        super().__init__(
            begin, options, now=lambda view: max(source.now, view.at), clockwork=source
        )
        attach_simulation(self, source)

    @cached_property
    def menu(self) -> LessonMenu:
        """The list of lessons. Its modules are loaded only when the visitor first opens it."""
        from talk.site.tutorial import create_lesson_list

        return create_lesson_list(self.page)

    # --- narration -------------------------------------------------------------------------------

    def _narrate_fault(self, fault: FaultAction) -> None:
        source, narration = self.source, self.narration
        if narration is not None and fault.order in (*narration.script.remedies, "undo"):
            narration.is_remedied = True
            return
        self._end_narration()
        is_first = fault.order in SCRIPTS and fault.order not in self.page.narrated
        # The sentences don't hold for other architectures, or for a single replica.
        is_usual = replace(source.setup, seed=DEFAULT_SETUP.seed) == DEFAULT_SETUP
        # Nor do they hold if another fault has already made running nodes unreachable.
        other_kinds = {each.kind for each in self.feed.view.casebook.lives.faults} - {fault.order}
        is_alone = other_kinds.isdisjoint(("pause", "isolate", "partition"))
        if is_first and is_usual and is_alone and source.speed == 1:
            self.page.narrated.add(fault.order)
            self.narration = Narration(
                fault.order, fault.compact_arguments, source.now, monotonic()
            )
            source.speed = self.narration.speed

    def _end_narration(self) -> None:
        if self.narration is not None and self.source.speed == self.narration.speed:
            self.source.turn(1)
        self.narration = None

    def tick(self) -> None:
        source, narration = self.source, self.narration
        if narration is not None:
            if source.speed != narration.speed or source.stepping or source.rewinding_to:
                self._end_narration()  # The visitor has taken control of time.
            else:
                stage = narration.stage
                narration.advance(self.feed.view.incidents, monotonic())
                source.speed = source.reached = narration.speed
                if narration.stage != stage:
                    self.paint(self.feed.live_time())  # The time for reading has started.
        super().tick()

    # --- the page --------------------------------------------------------------------------------

    def fragment(self) -> str:
        return LESSON_LIST if self._lesson_list is not None else self._fragment

    def try_navigate(self, fragment: str) -> bool:
        self._lesson_list = self.menu if fragment == LESSON_LIST else None
        return fragment in (LESSON_LIST, self._fragment)

    def status(self, scene: Scene, offers: list[Offer]) -> PageStatus:
        if self._lesson_list is not None:
            return lesson_list_status(self.menu)
        status = super().status(scene, offers)
        status = replace(status, live=bool(status.verdict) and not self.source.rewinding_to)
        if scene.stepping is not None:
            card = plain_card("Step mode", scene.stepping.state.sentence, story="steps")
            docked = ("run",) if scene.stepping.state.messages else ("write", "run")
            main = [PageButton(offer.id, offer.label) for offer in offers if offer.id in docked]
        else:
            card = self._card()
            main = self._main_buttons(offers)
        main_ids = {button.id for button in main}
        groups = button_groups(offer for offer in offers if offer.id not in main_ids)
        return replace(status, card=card, groups=(*groups, main_buttons(*main)))

    def _card(self) -> Card:
        if self.narration is not None:
            return self.narration.card()
        has_ring = self.source.setup.architecture == DEFAULT_SETUP.architecture
        if has_ring and self.state.selection.screen == "home":
            return WELCOME
        return plain_card(WELCOME.title, "Select a node to see what you can do to it.")

    def _main_buttons(self, offers: list[Offer]) -> list[PageButton]:
        narration = self.narration
        if narration is not None and not narration.is_finished:
            label = narration.script.remedy_label.format(node=narration.node)
            remedy = PageButton("remedy", label, "primary", disabled=not narration.awaits_remedy)
            return [PageButton("skip", "Skip the explanation"), remedy]
        labels = {offer.id: offer.label for offer in offers}
        if "split" not in labels and "undo" in labels:
            return [_KILL, PageButton("undo", labels["undo"]), _TUTORIAL]
        return [_KILL, replace(_SPLIT, disabled="split" not in labels), _TUTORIAL]

    def press_button(self, name: str) -> None:
        if name == "share":
            self._send_share_link()
        elif name == "kill":
            self._kill_a_node()
        elif name == "skip":
            self.page.narrated.update(SCRIPTS)
            self._end_narration()
        elif name == "remedy" and self.narration is not None:
            verb = self.narration.script.remedies[0]
            self._run_live(f"start {self.narration.node}" if verb == "start" else verb)
        elif name == "tutorial":
            self.leave()
        elif name == "cluster":
            self._lesson_list = None
        else:
            super().press_button(name)

    def _kill_a_node(self) -> None:
        if self.narration is not None and not self.narration.is_finished:
            return  # A second tap arrived before the page had replaced the button.
        running = [name for name, node in self.feed.view.nodes.items() if node.process == "running"]
        selected = self.state.selection.selected
        if len(running) < 2:
            self.state.show_notice("Too few nodes are running. Restart a node first.")
        else:
            self._run_live(
                f"kill {selected if selected in running else running[len(running) // 2]}"
            )

    def _run_live(self, command: str) -> None:
        self.feed.playback.apply_command("live", self.feed.live_time())
        self.command_line.run_command(command)

    def _send_share_link(self) -> None:
        """Send the page a link. It opens where time stands still, or else before the first action."""
        source, actions = self.source, self.simulation.session.timed_actions
        start = max(ReplayLink().shown_from, actions[0][0] - LEAD_IN_US if actions else 0)
        shown_from = source.now if source.state().paused else start
        screen = self.state.selection.screen
        tab = next((name for name in TABS_BY_NAME if TABS_BY_NAME[name] == screen != "home"), "")
        try:
            fragment = format_link(
                ReplayLink(source.setup, actions, shown_from, self._fingerprint, tab)
            )
        except ReplayLinkError as error:
            self.page.send("warning", text=f"This run cannot be shared, because {error}.")
        else:
            self._fragment = self.page.fragment = fragment
            self.page.send("share", text=fragment)
