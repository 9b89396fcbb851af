"""Begins and ends faults at rare steps. It knows nothing about the protocol under test.

A step's *kind* is the type of its input together with the types of its effects. A step is rare if
its kind hasn't occurred for a while, which is true of votes, first pages and first heartbeats.
Each seed enables only some kinds of step (FoundationDB's BUGGIFY) and some kinds of fault (swarm
testing, Groce et al. 2012).

Each decision is a hash of the seed, the time and the step, instead of the next number of a random
stream. A history that omits one fault therefore keeps most of its other faults, so it can be shrunk.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from random import Random
from typing import NamedTuple

from cluster.protocol.effects import Emit, Persist, Reply, Send
from cluster.protocol.inputs import RequestReceived, TimerFired
from cluster.protocol.messages import PushPull
from cluster.sim.network import RESPONSE_TIMEOUT_US
from tests.system.search.faults import Fault, Injection, Target
from tests.system.search.steps import Step
from tests.system.search.world import SearchWorld

LABELS_PER_UNIT = 1_000
DURATION_UNITS_MAX = 6
_HASHED_NAMES = {"MetricsReported": "PulseReported", "NameRegistered": "NameClaimed"}
"""The names that a step's kind uses for some facts. Every decision hashes that kind, so a renamed fact
needs an entry, or each seed gets another history.
"""


class Plan(NamedTuple):
    """Everything that determines a history of one architecture."""

    seed: int
    only: tuple[int, ...] | None = None
    """The labels of the faults to inject, or None for all faults."""
    variant: int = 0
    """A number that changes the faults, but neither their kinds nor the settings of the seed."""

    def __str__(self) -> str:
        text = f"{self.seed}.{self.variant}" if self.variant else str(self.seed)
        return text if self.only is None else f"{text}:{','.join(map(str, self.only))}"

    @staticmethod
    def parse(text: str) -> Plan:
        history, colon, labels = text.partition(":")
        seed, _, variant = history.partition(".")
        only = tuple(int(label) for label in labels.split(",") if label)
        return Plan(int(seed), only if colon else None, int(variant or 0))


def step_kind(step: Step) -> str:
    """Return the kind of a step, or "" if it has no effect apart from timers and datagrams."""
    results = set()
    for effect in step.effects:
        if type(effect) is Send:
            if effect.channel != "datagram":
                results.add(_message_kind(effect.packet.body))
        elif type(effect) is Persist:
            results.update(type(write).__name__ for write in effect.writes)
        elif type(effect) is Reply:
            results.add(type(effect.response).__name__)
        elif type(effect) is Emit:
            fact_name = type(effect.fact.payload).__name__
            results.add(_HASHED_NAMES.get(fact_name, fact_name))
    if not results:
        return ""
    cause = step.cause.request if type(step.cause) is RequestReceived else step.cause
    name = cause.timer[0] if type(cause) is TimerFired else type(cause).__name__
    return f"{name}>{'+'.join(sorted(results))}"


def _message_kind(body: object) -> str:
    name = type(body).__name__
    if getattr(body, "pre_vote", False):
        return f"Pre{name}"
    has_stored_records = getattr(body, "records", ()) and not isinstance(body, PushPull)
    return f"{name}(records)" if has_stored_records else name


def _hash_to_fraction(seed: int, subject: tuple[object, ...]) -> float:
    """Return a number from 0 to 1 that depends only on the arguments."""
    return int.from_bytes(blake2b(repr((seed, subject)).encode(), digest_size=4).digest()) / 2**32


class Nemesis:
    """Injects the faults of one history."""

    def __init__(
        self,
        world: SearchWorld,
        plan: Plan,
        nodes: list[str],
        faults: dict[Fault, float],
        probes: dict[Callable[[str, Random], None], float],
        unit_us: int,
    ) -> None:
        """`faults` has the weight of each fault. A probe is a client's action, which also happens at
        rare steps, with at most the given chance. All intervals are scaled to `unit_us`, the protocol's main timeout.
        """
        self._world, self._plan, self._nodes = world, plan, nodes
        self._unit_us = unit_us
        self._seed = plan.seed + plan.variant * 2**40
        rng = Random(f"{plan.seed}/swarm")
        self._faults = rng.choices(list(faults), list(faults.values()), k=rng.choice((2, 3, 4, 8)))
        self._probes = {probe: rng.choice((0, 0.3, 1)) * chance for probe, chance in probes.items()}
        """The chance of each probe at a rare step."""
        self._probe_counts: Counter[tuple[int, int]] = Counter()
        self._enabled_share = rng.choice((0.15, 0.3, 0.5))
        self._start_chance = rng.choice((0.15, 0.4, 0.9))
        self._end_chance = rng.choice((0, 0.05, 0.2))
        self._active_max = rng.choice((1, 2, 2, 3))
        self._last_seen: dict[str, int] = {}
        self._tick_labels: set[int] = set()
        self._active: dict[int, Injection] = {}
        self._started_at = self._last_fault_at = 0
        self._is_running = False
        self.labels: list[int] = []
        """The labels of the faults so far."""
        self.log: list[tuple[int, str]] = []

    def start(self) -> None:
        self._is_running = True
        self._started_at = self._last_fault_at = self._world.now
        self._world.step_watchers.append(self._on_step)
        self._on_tick(0)

    def stop(self) -> None:
        """End all faults, and begin no further ones."""
        self._is_running = False
        for label in list(self._active):
            self._end(label, "the end")

    def _chance(self, *subject: object) -> float:
        return _hash_to_fraction(self._seed, subject)

    def _label(self, *subject: object) -> int:
        """Return the label of an event in the current unit of time."""
        unit = (self._world.now - self._started_at) // self._unit_us
        return int((unit + self._chance("label", *subject)) * LABELS_PER_UNIT)

    def _on_tick(self, tick: int) -> None:
        """Begin a fault if the cluster is too calm to have rare steps."""
        if not self._is_running:
            return
        calm_us = self._world.now - self._last_fault_at
        is_calm = calm_us > self._unit_us * (3 if self._active else 0.5)
        label = self._label(tick)
        # A shrunk plan tries every tick, so it would give a shared label to the earlier one.
        is_unique = label not in self._tick_labels
        self._tick_labels.add(label)
        if is_unique and (is_calm or self._plan.only is not None):
            node = self._nodes[int(self._chance("node", tick) * len(self._nodes))]
            self._begin(label, node, [], "a random time")
        pause_us = int(self._chance("tick", tick) * self._unit_us) + 1
        self._world.after(pause_us, partial(self._on_tick, tick + 1))

    def _on_step(self, step: Step) -> None:
        if not self._is_running or not (kind := step_kind(step)):
            return
        world = self._world
        rarity = min(1, (world.now - self._last_seen.get(kind, 0)) / (2 * self._unit_us)) ** 2
        self._last_seen[kind] = world.now
        if rarity < 0.05:
            return
        label, cause = self._label(step.name, kind), f"{step.name} {kind}"
        for active in self._active:
            if self._chance("end", active, kind) < rarity * self._end_chance:
                world.after(0, partial(self._end, active, cause))
        for number, (probe, chance) in enumerate(self._probes.items()):
            if chance and self._chance("probe", number, label) < rarity * chance:
                # Clients with the same random numbers would send the same write ID.
                seed = f"{self._seed}/{label}" + "+" * self._probe_counts[number, label]
                self._probe_counts[number, label] += 1
                world.after(0, partial(probe, step.name, Random(seed)))
        is_enabled = _hash_to_fraction(self._plan.seed, ("enabled", kind)) < self._enabled_share
        if is_enabled and self._chance("begin", label) < rarity * self._start_chance:
            recipients = [effect.to for effect in step.effects if type(effect) is Send]
            self._begin(label, step.name, recipients or [step.sender], cause)

    def _begin(self, label: int, node: str, peers: list[str], cause: str) -> None:
        is_omitted = self._plan.only is not None and label not in self._plan.only
        if is_omitted or label in self.labels or node not in self._nodes:
            return
        world, rng = self._world, Random(f"{self._seed}/fault/{label}")
        fault = rng.choice(self._faults)
        # A real transport closes a connection that is held for longer.
        longest_us = min(DURATION_UNITS_MAX * self._unit_us, RESPONSE_TIMEOUT_US)
        share = rng.uniform(0.3, 1) if rng.random() < 0.7 else 300 ** -rng.random()
        others = [other for other in self._nodes if other != node]
        peer = rng.choice([other for other in others if other in peers] or others)
        target = Target(node, peer, int(longest_us * share), rng)
        injection = fault(target)
        if injection is None:
            return
        if len(self._active) >= self._active_max:
            # The new fault takes over, so that whatever the oldest one has delayed arrives now.
            world.after(0, partial(self._end, next(iter(self._active)), f"fault {label}"))
        self._active[label] = injection
        self._last_fault_at = world.now
        self.labels.append(label)
        name = fault.__name__.replace("_", " ")
        self.log.append((world.now, f"fault {label}: {name} {injection.subject}, at {cause}"))
        world.after(target.duration_us, partial(self._end, label, "its time limit"))

    def _end(self, label: int, cause: str) -> None:
        injection = self._active.pop(label, None)
        if injection is not None:
            self.log.append((self._world.now, f"fault {label} ends, at {cause}"))
            injection.end()
