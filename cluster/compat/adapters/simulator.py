"""Old interfaces of the simulator and its clients."""

from __future__ import annotations

from collections.abc import Callable
from inspect import signature
from random import Random
from typing import Any, Final, get_args

from cluster.compat.adapters.operations import record_of, views
from cluster.compat.signatures import accepts, stand_in
from cluster.config import MS, Config
from cluster.effects import Response
from cluster.inputs import Request
from cluster.messages import Refusal, WriteResponse
from cluster.sim.clients.keys import KeyOperationLog, MixedWorkloadClients
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.invariants.base import SimConfig
from cluster.sim.options import FaultProfile
from cluster.sim.simulator import PacketWatcher, World


class Overheard(World):
    """A simulation that passes every network packet to the callbacks in `ears`."""

    def __init__(self, seed: int, config: Config, ears: tuple[PacketWatcher, ...]) -> None:
        super().__init__(seed, config)
        self.ears = ears
        self.packet_watchers.extend(ears)

    say = World.send_as


class _Listener:
    """Passes each response to an old listener, with an `Op` in place of the current record."""

    def __init__(self, log: KeyOperationLog, listener: Any) -> None:
        self._log, self._listener = log, listener

    def wrote(self, op: Any, response: Any) -> None:
        self._listener.wrote(*views(self._log, [op]), response)

    def was_told(self, op: Any, response: Any) -> None:
        self._listener.was_told(*views(self._log, [op]), response)


class Clients(MixedWorkloadClients):
    def __init__(self, world: World, options: Any, nodes: list[str], listeners: list[Any]) -> None:
        super().__init__(world, options, nodes)
        self.listeners = [_Listener(self.history, listener) for listener in listeners]

    def send_request(self, name: str, op: Any, request: Any, then: Any) -> None:  # pyrefly: ignore
        super().send_request(name, record_of(op), request, lambda _record: then(op))


def ask_room(current: Callable[..., None]) -> Callable[..., None]:
    """Wrap the simulator's method for calling a room so that old code can still use it. The wrapper
    accepts the old keyword `deed`, and callbacks that take no arguments.
    """

    def wrapper(self: object, name: str, deed: object, request: object, then: Any) -> None:
        callback = then if accepts(signature(then), 1) else lambda _operation: then()
        current(self, name, deed, request, callback)

    return wrapper


def agreed(self: Any) -> bool:
    return self._cluster.membership_and_ring_agree()


def aftermath(current: Any) -> Any:
    """Wrap `LivenessPhase` so that it takes a trial, or an object with the old parts of a trial."""

    def create(stage: Any, bounds: SimConfig) -> Any:
        old_names = ("answers", "outcome", "exact", "judged", "incidents")
        invariants = getattr(stage, "invariants", None) or [getattr(stage, n) for n in old_names]
        cluster = SimulatedCluster(stage.world, stage.hand.expected)
        return current(cluster, stage.hand, stage.clients, stage.rooms, invariants, bounds)

    return stand_in(current, create)


class Errand:
    """One request, which is tried on up to four random nodes.

    `then` is called once. It receives the response, or None, and whether the outcome is certain.
    """

    def __init__(
        self,
        world: World,
        nodes: list[str],
        rng: Random,
        request: Request,
        then: Callable[[Response | None, bool], None],
    ) -> None:
        self._world, self._nodes, self._rng = world, nodes, rng
        self._request, self._then = request, then
        self._tries = 0
        self._is_certain, self._is_over = True, False

    def go(self) -> None:
        """Start the next attempt."""
        if self._tries >= 4:
            self._finish(None)
            return
        self._tries += 1
        attempt, name = self._tries, self._rng.choice(self._nodes)
        if self._world.host(name).node is None:
            self._world.after(MS, self.go)
            return

        def on_response(response: Response | None) -> None:
            if self._is_over or self._tries != attempt:
                return
            if isinstance(response, Refusal):
                self._world.after(20 * MS, self.go)
            elif response is None:
                self._is_certain = False
                self.go()
            else:
                self._finish(response)

        self._world.after(1_500 * MS, lambda: on_response(None))
        self._world.ask(name, self._request, on_response)

    def _finish(self, response: Response | None) -> None:
        if not self._is_over:
            self._is_over = True
            is_unknown = isinstance(response, WriteResponse) and response.outcome != "ok"
            self._then(response, self._is_certain and not is_unknown)


NAMES: Final[tuple[FaultProfile, ...]] = get_args(FaultProfile)
