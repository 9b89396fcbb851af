"""What the dashboard and the tutorial do differently inside a web page."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from cluster.observe.health.verdict import brief_verdict
from cluster.observe.recording.timeline import has_state_to_draw
from cluster.values.members import NodeId
from masterless.site.bridge import Page, PageDriver
from masterless.site.content import PageStatus, button_groups
from masterless.site.controls import explain_disabled
from masterless.site.pictures.diagram import HEADING_COLUMNS, diagram_to_svg
from masterless.site.pictures.svg import Markup
from tui.action_names import Action
from tui.actions.model import Offer
from tui.dashboard.app import MasterlessApp
from tui.draw.frame import Frame
from tui.draw.panel import first_fitting
from tui.explain.fault_labels import combine_labels, host_fault_labels
from tui.explain.followed import followed_copies
from tui.keymap import PROGRAM
from tui.panels.ring.client import client_box
from tui.panels.ring.description import describe_cluster
from tui.pictures.cluster.diagram import ClusterDiagram
from tui.pictures.node_box import NodeBox
from tui.scene import Scene

NEEDS_A_TERMINAL: Final[dict[Action, str]] = {
    "save": f"Saving a recording needs the terminal version ({PROGRAM} sim). Use Share here.",
    "picture": f"Saving a screenshot needs the terminal version ({PROGRAM} sim).",
    "page": f"Serving a cluster needs real processes. Run {PROGRAM} demo --serve PORT.",
    "suspend": "Suspending needs a real process. Press space to pause the simulation.",
    "continue": "The buttons of the Picture start the experiments.",
    "menu": "The page's buttons have the actions.",
    "quit": "To quit, close this tab. Shift+Tab moves the focus out of the dashboard.",
}
UNSUPPORTED: Final = frozenset(NEEDS_A_TERMINAL)
LESSON_LIST: Final = "lessons"
"""The fragment of the list of lessons."""
DASHBOARD: Final = "dashboard"
"""The fragment of the cluster's dashboard, if the visitor has opened it instead of the picture."""
DISABLED: Final = "disabled "
"""The prefix with which the page reports a press of a disabled button."""
VERDICT_CHARACTERS: Final = 120
"""Length of a verdict that fits in three lines on a phone."""


def page_diagram(scene: Scene) -> ClusterDiagram:
    """Return the cluster picture with the client's latest request."""
    diagram = describe_cluster(scene)._replace(client=client_box(scene))
    return with_hint_notes(_with_fault_captions(diagram, scene), scene)


def _with_fault_captions(diagram: ClusterDiagram, scene: Scene) -> ClusterDiagram:
    """Name the faults of a node's disk and clock, unless its state is already unusual."""

    def marked(node: NodeBox) -> NodeBox:
        labels = combine_labels(host_fault_labels(scene.view, NodeId(node.name)))
        if not labels or node.condition != "up":
            return node
        caption = first_fitting(labels, HEADING_COLUMNS - len(node.label) - 1) or labels[-1]
        return node._replace(condition="doubtful", caption=caption)

    return diagram._replace(sides=tuple(tuple(map(marked, side)) for side in diagram.sides))


def with_hint_notes(diagram: ClusterDiagram, scene: Scene) -> ClusterDiagram:
    """Mark each running replica that also keeps a hint, unless its note explains a merge."""
    copies = followed_copies(scene).nodes

    def marked(node: NodeBox) -> NodeBox:
        copy = copies.get(NodeId(node.name))
        if copy is None or node.stored is None or copy.last_known:
            return node
        if not (copy.is_replica and copy.hints_for) or copy.subtotals or copy.discarded:
            return node
        notes = f"+ hint for {' '.join(copy.hints_for)}", "+ hints"
        return node._replace(stored=node.stored._replace(notes=notes, note_role="warn"))

    return diagram._replace(sides=tuple(tuple(map(marked, side)) for side in diagram.sides))


class PageApp(MasterlessApp):
    """A dashboard that draws into the page, and reports its state to the page after each frame."""

    is_replaced = False
    """Whether the browser has navigated to something that another app must show."""
    destination: str | None = None
    """The fragment that the visitor has chosen with a button, if another app must show it."""

    def attach(self, page: Page) -> None:
        """Connect the app to the page, before it runs."""
        self.page, self._status = page, PageStatus()
        self._regions: tuple[list[tuple[int, int, int, int]], bool] = ([], False)
        self._drawn: tuple[ClusterDiagram | Markup, tuple[int, int]] | None = None
        self.draws_controls = False
        driver: Any = partial(PageDriver, page)
        self.driver_class = driver

    def scene(self, now: int) -> Scene:
        return replace(super().scene(now), unsupported=UNSUPPORTED)

    def perform_action(self, action: Action) -> None:
        if action in NEEDS_A_TERMINAL:
            self.state.show_notice(NEEDS_A_TERMINAL[action])
        else:
            super().perform_action(action)

    def leave(self) -> None:
        """Stop the cluster, after which the page starts the other app."""
        if not self.state.closing:
            super().leave()

    def copy_to_clipboard(self, text: str) -> None:
        self.page.send("copy", text=text)

    def tick(self) -> None:
        if self.is_replaced:
            self.leave()
        super().tick()

    def frame(self, scene: Scene, width: int, height: int) -> Frame:
        if not (self.state.closing or self.is_replaced):
            self.page.show_fragment(self.fragment())
            self._send_status(scene)
        if self._status.picture in ("diagram", "panel", "strip"):
            self._send_diagram(scene)
        if self._status.picture == "diagram":
            return Frame(width, height)  # The page hides the terminal.
        frame = super().frame(replace(scene, notice=""), width, height)
        self._send_regions(frame)
        return frame

    def diagram(self, scene: Scene) -> ClusterDiagram | Markup:
        """Return the picture that the page shows in place of the terminal."""
        return page_diagram(scene)

    def _send_diagram(self, scene: Scene) -> None:
        if not has_state_to_draw(scene.view):
            return
        diagram, box = self.diagram(scene), self.page.picture_size
        if (diagram, box) != self._drawn:
            self._drawn = diagram, box
            svg = diagram.source if isinstance(diagram, Markup) else diagram_to_svg(diagram, box)
            self.page.send("diagram", text=svg)

    def _send_status(self, scene: Scene) -> None:
        offers = self.offers(scene)
        status = self.status(scene, offers)
        if any(offer.group == "prompt" for offer in offers):
            # The other buttons stay, so that the page doesn't jump. Each of them cancels the prompt.
            kept = (group for group in self._status.groups if group.place != "dock")
            status = replace(status, groups=(*kept, *button_groups(offers)))
        if status != self._status:
            self._status = status
            self.page.send("status", status=status)

    def _send_regions(self, frame: Frame) -> None:
        """Report which cells accept a click, and whether a swipe scrolls the picture."""
        boxes = [(hit.x, hit.y, hit.width, hit.height) for hit in frame.hits]
        scrolls = bool(frame.scroll_max)
        if (boxes, scrolls) != self._regions:
            self._regions = boxes, scrolls
            self.page.send("regions", boxes=boxes, scrolls=scrolls)

    def status(self, scene: Scene, offers: list[Offer]) -> PageStatus:  # noqa: ARG002
        """Return the verdict and the notice. A subclass adds its card and its buttons."""
        if not has_state_to_draw(scene.view):
            return PageStatus()
        status = PageStatus(notice=scene.notice, is_typing=scene.typing is not None)
        if scene.stepping is not None:
            state = scene.stepping.state
            progress = f"{state.operation} {state.progress}. " if state.operation else ""
            return replace(status, verdict=f"{progress}Time stands still.", tone="warn")
        line = brief_verdict(
            scene.view, scene.now, VERDICT_CHARACTERS, show_rates=False, quorums=scene.quorums
        )
        return replace(status, verdict=line.text, tone=line.tone)

    def fragment(self) -> str:
        """Return the URL fragment that opens what the app shows."""
        raise NotImplementedError

    def try_navigate(self, fragment: str) -> bool:
        """Show what a URL fragment names. Return False if that needs another app."""
        raise NotImplementedError

    def press_button(self, name: str) -> None:
        """Handle a button of the page."""
        if name == "list":
            self.perform_offer("cancel")
            self.try_navigate(LESSON_LIST)
        elif name.startswith(DISABLED):
            if reason := explain_disabled(name.removeprefix(DISABLED), self.displayed_scene()):
                self.state.show_notice(reason)
        elif not self.perform_offer(name) and self.perform_offer("cancel"):
            self.perform_offer(name)
