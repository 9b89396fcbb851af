"""Generates the screenshots in docs/images: `python -m tests.docs.screenshots`.

The product's own painters draw each screen. Most screens show a seeded simulation, which follows the
steps of a guide page or the scenario of a concept page. The slide and `elixir.svg` show recordings of
real nodes. The picture of `mix` runs real nodes, so it needs Elixir.
"""

from __future__ import annotations

import asyncio
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import StageName
from cluster.config import MS, SECOND, ArchitectureName
from cluster.experiments.compare import simulated as compare
from cluster.experiments.compare.results import ARCHITECTURES
from cluster.facts.node import FaultInjected
from cluster.facts.observer import ProcessObserved, WorkloadCounted
from cluster.observe.fold.fold import fold
from cluster.observe.recording.history import read_history
from cluster.observe.recording.live_buffer import LiveBuffer
from cluster.observe.recording.rec_format import TimelineStatus
from cluster.observe.recording.trouble_rows import trouble_list
from cluster.observe.sources.simulated_keys import build_key_replicas, with_result
from cluster.observe.view.key_inspection import KeyInspection
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView, Simulated
from cluster.observe.view.screen_names import TABS_BY_NAME, ScreenName
from cluster.observe.view.trouble import TroubleList
from cluster.observe.wording.key_operations import describe_operation
from cluster.sim.interactive.commands import (
    AdvanceTime,
    ObserveKey,
    Replay,
    Setup,
    SimCommand,
    SimResponse,
)
from cluster.sim.interactive.links import parse_link
from cluster.sim.interactive.manual_requests import ManualRequest, ReplicaQuery
from cluster.sim.interactive.session import WatchSession
from cluster.sim.stepping.steps import StepState, parse_step
from cluster.values.fault_actions import parse_fault
from cluster.values.faults import FaultCommand
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from masterless.site.manual import SCENARIO
from tests.docs.external_screenshots import (
    cassandra_scene,
    couchdb_scene,
    final_inspected_scene,
    mix_scene,
)
from tests.docs.printed_commands import command_above, option_value, text_above, typed_commands
from tests.docs.talk_screenshots import talk_frames
from tests.tui.export.readme_animation import (
    PICTURE,
    presented_steps,
    readme_animation,
    stale_read_frame,
    use_keys_of_real_demo,
)
from tests.tui.story import with_selection
from tui.compare_state import CompareState
from tui.dashboard.demo.capabilities import Permissions
from tui.dashboard.demo.narration import narrate
from tui.dashboard.demo.progress import Progress
from tui.dashboard.demo.steps import next_step
from tui.dashboard.key_tab.key_operations import choose_coordinator
from tui.draw.frame import Frame
from tui.explain.stage_selection import selection_of
from tui.export.files import render_animated_svg
from tui.own_requests import OwnRequests
from tui.scene import Scene
from tui.step_mode import StepModeView
from tui.tabs.registry import paint_screen

IMAGES: Final = Path(__file__).parents[2] / "docs" / "images"
ELIXIR_RECORDING: Final = Path(__file__).parents[1] / "tui" / "export" / "elixir.rec"
SEED: Final = 1
WIDTH, HEIGHT = 120, 36
SIZES: Final = {
    "cassandra": (96, 26),
    "couchdb": (100, 29),
    "compare": (80, 24),
    "keys": (80, 18),
    "siblings": (108, 34),
}
"""The pictures that a smaller terminal makes easier to read, with their columns and rows."""
STEP_US: Final = 50 * MS
KEY: Final = "greeting"
VICTIM: Final = NodeId("n4")


def demo_setup(architecture: ArchitectureName = "masterless") -> Setup:
    """Return the simulation that resembles `demo --architecture NAME` in a dashboard."""
    setup = Setup(SEED, nodes=5, rooms=40, background_writes=True, profile="interactive")
    setup = replace(setup, architecture=architecture, rotate_writes=architecture == "masterless")
    return replace(setup, partitions=setup.dashboard_partitions)


DEMO: Final = demo_setup()


class Tutorial:
    """A simulated cluster, and the state that a dashboard would keep about it."""

    unobserved: tuple[type, ...] = ()

    def __init__(self, start: Setup | Replay = DEMO) -> None:
        self._session = WatchSession()
        self._timeline = LiveBuffer()
        self._operation: KeyOperation | None = None
        self.view = ClusterView()
        self.now = 0
        self._stepping: StepState | None = None
        self._send(start)
        if isinstance(start, Setup) and start.background_writes:
            use_keys_of_real_demo(self._session)

    def _send(self, order: SimCommand) -> SimResponse:
        answer = self._session.handle_command(order)
        assert not answer.refused, answer.refused
        self.now = answer.now
        facts = [fact for fact in answer.facts if not isinstance(fact.payload, self.unobserved)]
        self.view = fold(self.view, facts)
        self._timeline.add(facts, self.view, answer.now)
        self._stepping = answer.stepping
        for result in answer.results:
            if self._operation is not None:
                self._operation = with_result(self._operation, result)
        return answer

    def run(self, duration_us: int) -> None:
        end = self.now + duration_us
        while self.now < end:
            self._send(AdvanceTime(min(end, self.now + STEP_US), within_us=60 * SECOND))

    def inject(self, fault: FaultCommand, node: NodeId) -> None:
        self._send(parse_fault(f"{fault} {node}"))

    def enter(self, command: str, selected: NodeId | None = None) -> None:
        """Run a `put` or a fault, as typed at the dashboard's prompt."""
        if command.startswith("put "):
            _, key, value = command.split(maxsplit=2)
            self.put(key, value, selected)
        else:
            self._send(parse_fault(command))

    def follow(self, key: str) -> None:
        self._send(ObserveKey(key))

    def put(self, key: str, value: str, selected: NodeId | None = None) -> str:
        """Store a key-value pair as the dashboard's `w` shortcut does, and return the message that
        the dashboard displays.
        """
        node = choose_coordinator(self.view, self.now, key, selected)
        assert node is not None
        self._operation = KeyOperation("put", key, value, node, at=self.now)
        self.follow(key)
        self._send(ManualRequest(1, KeyRequest("put", key, value, node)))
        self.run(SECOND)
        assert self._operation.outcome == "ok"
        return describe_operation(self._operation)

    def step_through_write(self, deliveries: int) -> None:
        """Enter step mode, start a write, and deliver its oldest messages."""
        node = NodeId("n4")
        self._send(parse_step("step"))
        self._operation = KeyOperation("put", "cat", "new", node, at=self.now)
        self.follow("cat")
        self._send(ManualRequest(2, KeyRequest("put", "cat", "new", node)))
        for _ in range(deliveries):
            self._send(parse_step("deliver * * *"))

    def inspect(self, key: str) -> KeyInspection:
        nodes = tuple(self.view.nodes)
        stored = self._send(ReplicaQuery(key.encode(), nodes)).stored
        return KeyInspection(
            key, copies=build_key_replicas(nodes, stored, self.now), offered=(key,)
        )

    def scene(self, selected: NodeId | None = None) -> Scene:
        begin, marks = self._timeline.begin_us, tuple(self._timeline.marks)
        return Scene(
            capabilities=frozenset({"write", "step"}),
            faults="all",
            view=self.view,
            now=self.now,
            selected=selected,
            source="sim",
            simulated=Simulated(SEED, speed=1.0, actual_speed=1.0),
            timeline=TimelineStatus(begin, self.now, live=True, following=True, marks=marks),
            followed_key=self._operation.key if self._operation else "",
            stepping=StepModeView(self._stepping) if self._stepping else None,
            own_requests=OwnRequests(latest=self._operation),
        )


class InspectedCluster(Tutorial):
    unobserved = (FaultInjected, ProcessObserved, WorkloadCounted)

    def __init__(self) -> None:
        super().__init__(replace(DEMO, rooms=0, background_writes=False, rotate_writes=False))

    def trouble(self) -> TroubleList:
        return trouble_list(read_history(self._timeline))


def with_path(scene: Scene) -> Scene:
    """Add the guide strip that stands above the full dashboard."""
    progress = Progress(Permissions(has_writer=True, may_hold=True, may_wipe=True))
    step = next_step(scene, "overview", progress)
    return replace(scene, narration=narrate(scene, "overview", step, progress, is_guided=False))


def with_stage(scene: Scene, name: StageName) -> Scene:
    return with_selection(scene, stage=selection_of(scene.view.incidents[-1], name))


def concept_scenario(page: str, until_s: int, containing: str = "") -> Tutorial:
    """Run the scenario of a concept page until the simulated time `until_s`. If the page has
    several scenarios, `containing` is a part of the link that selects one.
    """
    links = SCENARIO.findall((IMAGES.parent / "concepts" / f"{page}.md").read_text("utf-8"))
    (text,) = (each for each in links if containing in each)
    link = parse_link(text, TABS_BY_NAME)
    cluster = Tutorial(Replay(link.setup, link.actions, link.shown_from))
    cluster.follow(link.followed_key)
    cluster.run(until_s * SECOND)
    return cluster


def comparison() -> CompareState:
    """Return the state of the dashboard's Compare tab after it has run its default sequence of
    faults once.
    """
    schedule = CompareState().chosen
    orders = (compare.ComparisonJob(schedule, SEED, kind, 0) for kind in ARCHITECTURES)
    rows = [compare.simulate_and_evaluate(order) for order in orders]
    return CompareState(found={schedule: compare.build_comparison(schedule, SEED, 0, rows)})


def split_scenes() -> Iterator[tuple[str, ScreenName, Scene]]:
    """Enter the commands of "Split the network"."""
    text = text_above("guide/getting-started.md", "siblings")
    split, first_put, second_put, heal = typed_commands(text)
    first_node, second_node = map(NodeId, re.findall(r"until (n\d) is selected", text))
    cluster = Tutorial()
    cluster.run(16 * SECOND)
    cluster.enter(split)
    cluster.run(10 * SECOND)  # The demo has written its key on both sides.
    yield "split", "overview", with_path(cluster.scene())

    cluster.enter(first_put, first_node)
    cluster.enter(second_put, second_node)
    cluster.enter(heal)
    cluster.run(8 * SECOND)
    key = first_put.split()[1]
    yield "siblings", "key", replace(cluster.scene(second_node), inspection=cluster.inspect(key))


def design_scene(picture: str) -> Scene:
    """Start the demo above a picture of "Compare five designs", and enter the page's faults."""
    page = "guide/getting-started.md"
    architecture = option_value(command_above(page, picture), "--architecture")
    cluster = Tutorial(demo_setup(architecture))
    cluster.run(16 * SECOND)
    _, _, steps = text_above(page, picture).rpartition("./demo.sh")
    for command in typed_commands(steps):
        cluster.enter(command)
        cluster.run(8 * SECOND)
    return cluster.scene()


def compare_scene() -> Scene:
    cluster = Tutorial()
    cluster.run(16 * SECOND)
    return replace(cluster.scene(), compare=comparison())


def stored_key_scene() -> Scene:
    """Make the first write of "Read and write keys", on nodes without a workload."""
    text = text_above("applications/keys.md", "keys")
    (nodes,) = re.findall(r"demo\.sh up (\d+)", text)
    ((value, key),) = re.findall(r"PUT -d (\w+) \S+/kv/(\w+)", text)
    cluster = Tutorial(Setup(SEED, nodes=int(nodes), rooms=0, answers_per_s=0))
    cluster.run(16 * SECOND)
    cluster.put(key, value, NodeId("n1"))
    return replace(
        cluster.scene(), inspection=cluster.inspect(key), own_requests=OwnRequests(latest=None)
    )


def inspected_scene() -> Scene:
    """Restart one node and kill another in a cluster whose observer, like `inspect`, can't see the processes."""
    cluster = InspectedCluster()
    cluster.run(16 * SECOND)
    cluster.inject("kill", NodeId("n2"))
    cluster.run(5 * SECOND)
    cluster.inject("start", NodeId("n2"))
    cluster.run(70 * SECOND)
    cluster.inject("kill", VICTIM)
    cluster.run(9 * SECOND)
    scene = replace(cluster.scene(), capabilities=frozenset(), faults="none")
    scene = replace(scene, trouble=cluster.trouble())
    return replace(scene, source="inspect", simulated=None, simulated_nodes=True)


def scenes() -> Iterator[tuple[str, ScreenName, Scene]]:
    """Yield the file name, the screen name and the dashboard state of each screenshot."""
    cluster = Tutorial()
    cluster.run(16 * SECOND)
    cluster.inject("kill", VICTIM)
    cluster.run(6 * SECOND)
    yield "kill", "overview", with_path(cluster.scene(VICTIM))
    yield "members", "members", concept_scenario("membership", 14).scene()
    yield "rooms", "rooms", concept_scenario("rooms", 14).scene()

    cluster.run(17 * SECOND)
    cluster.inject("start", VICTIM)
    cluster.run(8 * SECOND)
    yield "restart", "recovery", with_stage(cluster.scene(VICTIM), "returned")
    yield "events", "events", cluster.scene()

    notice = cluster.put(KEY, "hello")
    cluster.run(2 * SECOND)
    yield "write", "overview", with_path(replace(cluster.scene(), notice=notice))
    yield "ring", "ring", cluster.scene()
    yield "messages", "messages", cluster.scene()
    yield "keys", "key", stored_key_scene()
    yield "metrics", "metrics", cluster.scene()
    yield "node", "node", cluster.scene(VICTIM)
    yield "compare", "compare", compare_scene()
    yield "inspect", "overview", inspected_scene()
    yield "elixir", "overview", final_inspected_scene(ELIXIR_RECORDING)
    yield "cassandra", "overview", asyncio.run(cassandra_scene())
    yield "couchdb", "overview", asyncio.run(couchdb_scene())
    if shutil.which("mix"):
        yield "mix", "overview", mix_scene()
    else:
        print("Keeping mix.svg, because Elixir is not installed")

    cluster.step_through_write(deliveries=2)
    yield "step", "messages", cluster.scene()

    yield from split_scenes()
    yield "split-brain", "overview", design_scene("split-brain")
    yield "majority", "overview", concept_scenario("architectures", 16, "majority").scene()


def screenshots() -> dict[str, Frame]:
    frames = {
        name: paint_screen(screen, scene, *SIZES.get(name, (WIDTH, HEIGHT)))
        for name, screen, scene in scenes()
    }
    first_screen, *_, missed_write, _delivery = presented_steps("c")
    frames |= {"start": first_screen.result, "hint": missed_write.result}
    frames["stale-read"] = stale_read_frame()
    return frames | asyncio.run(talk_frames())


def main() -> None:
    for name, frame in screenshots().items():
        path = IMAGES / f"{name}.svg"
        path.write_text(render_animated_svg([(0.0, frame)], "dark"), "utf-8")
        print(f"Wrote {path.name}")
    PICTURE.write_text(readme_animation(), "utf-8")
    print(f"Wrote {PICTURE.name}")


if __name__ == "__main__":
    main()
