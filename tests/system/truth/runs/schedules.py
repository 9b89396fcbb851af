"""Random schedules of overlapping faults, played as the dashboard would follow them.

The tests of the pictures' truth, layout and sequence share these schedules. A schedule has 3 to 9
nodes and 8 or 64 partitions. In half of them, the user writes an ordinary key instead of the demo's
key, with short values or with long values that begin alike.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from random import Random
from typing import Final, NamedTuple

from cluster.config import MS, SECOND
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.fault_actions import FaultAction, toggle_if_repeated
from cluster.values.key_requests import KeyRequest
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.scenarios import (
    Scenario,
    Step,
    draw_commands,
    draw_scenario,
    parse_step,
)
from tui.scene import Scene

NODES_MAX: Final = 9
WRITE_EVERY_US: Final = 3 * SECOND
_KEYS: Final = ("hello", "user:42", "orders/2026/0815", "session-7f3a9c0e5b1d4a6f8e2c", "k")
_SHORT_VALUES: Final = ("red", "green", "blue", "amber", "teal", "pink", "grey", "black")
LONG_PREFIX: Final = "the quick brown fox jumps "


class Schedule(NamedTuple):
    scenario: Scenario
    key: str = ""
    """The key that the user follows and writes, or an empty string for the demo's key."""
    prefix: str = ""
    """The text with which each of the user's values begins."""

    @property
    def title(self) -> str:
        key = f"key {self.key or 'of the demo'}{', long values' if self.prefix else ''}"
        return f"{self.scenario.title}; {self.scenario.partitions} partitions, {key}"


def draw_schedule(seed: int) -> Schedule:
    """Return overlapping faults, single commands that overlap, or nodes that restart in turn."""
    rng = Random(f"schedule {seed}")
    if seed % 4 == 3:
        scenario = draw_commands(seed)
    elif seed % 4 == 2:
        scenario = _draw_restarts(rng)
    else:
        candidates = (draw_scenario(seed + 1_000 * attempt) for attempt in count())
        scenario = next(each for each in candidates if each.nodes <= NODES_MAX)
    scenario = scenario._replace(seed=seed, partitions=rng.choice((8, 8, 64)))
    if rng.random() < 0.5:
        return Schedule(scenario)
    return Schedule(scenario, rng.choice(_KEYS), rng.choice(("", LONG_PREFIX)))


def _draw_restarts(rng: Random) -> Scenario:
    nodes = rng.randint(3, NODES_MAX)
    first, second = (f"n{number}" for number in rng.sample(range(1, nodes + 1), 2))
    earlier, later = rng.sample((first, second), 2)
    steps: tuple[Step, ...] = (
        *(f"kill {first}", rng.choice((0, 2, 4)), f"kill {second}", rng.choice((4, 6, 10))),
        *(f"start {earlier}", rng.choice((1, 3, 5)), f"start {later}", 6),
    )
    architecture = rng.choice(("masterless", "masterless", "failover", "majority"))
    return Scenario(steps, nodes, architecture=architecture)


class ScheduleRun(StreamedCluster):
    """A formed cluster with the timing of the demo, in which `scenes` plays a schedule."""

    def __init__(self, schedule: Schedule) -> None:
        scenario = schedule.scenario
        self.schedule = schedule
        super().__init__(
            scenario.nodes,
            scenario.seed,
            architecture=scenario.architecture,
            replicas=scenario.replicas,
            partitions=scenario.partitions,
            answers_per_s=scenario.operations_per_s,
            rooms=scenario.rooms,
            profile="interactive",
        )
        self.world = self.session.simulation.world
        self.written: list[str] = []
        """The user's values, oldest first."""
        self._written_at = 0
        self._rng = Random(scenario.seed)

    def scenes(self, step_us: int = 500 * MS) -> Iterator[Scene]:
        """Yield a scene every `step_us` until the schedule ends."""
        if self.schedule.key:
            self.send(ObserveKey(self.schedule.key))
        for step in (1, *self.schedule.scenario.steps):
            if isinstance(step, str):
                action = parse_step(step, self.world)
                if not self.schedule.scenario.refuses(action) and not self._splits_off_no_process(
                    action
                ):
                    self.send(toggle_if_repeated(action))
                continue
            for _ in range(step * SECOND // step_us):
                if self.schedule.key and self.now - self._written_at >= WRITE_EVERY_US:
                    self._write_next_value()
                self.advance(step_us)
                yield self.scene

    def _splits_off_no_process(self, action: FaultAction) -> bool:
        """Return whether a split names only stopped nodes, which the simulator rejects."""
        if action.order != "split" or not action.nodes:
            return False
        return all(self.world.host(name).node is None for name in action.nodes)

    def _write_next_value(self) -> None:
        hosts = self.world.hosts.values()
        running = [host.name for host in hosts if host.node is not None and not host.paused]
        if not running:
            return
        rounds, index = divmod(len(self.written), len(_SHORT_VALUES))
        value = f"{self.schedule.prefix}{_SHORT_VALUES[index]}{rounds or ''}"
        self.written.append(value)
        self._written_at = self.now
        node, key = self._rng.choice(running), self.schedule.key.encode()
        self.send(ManualRequest(len(self.written), KeyRequest("put", key.decode(), value, node)))
