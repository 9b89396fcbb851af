"""A test network of partial views with FIFO links, in which the test chooses the next delivery.

A stopped peer sends nothing more. Its queued messages still arrive, and then its connections break.
"""

from __future__ import annotations

from random import Random

from cluster.config import HyParViewConfig
from cluster.experiments.overlay.hyparview import HyParViewMembership
from cluster.experiments.overlay.messages import PeerId, SendToPeer, ViewEffect, ViewMessage


class Table:
    """A fake network that holds each peer's HyParView neighbour lists, and one message queue for
    each (sender, receiver) pair.
    """

    def __init__(self, count: int, config: HyParViewConfig, rng: Random) -> None:
        self.rng = rng
        self.now = 0
        self.names = [PeerId(f"p{number}") for number in range(count)]
        self.views = {name: HyParViewMembership(name, config, rng) for name in self.names}
        self.lines: dict[tuple[PeerId, PeerId], list[ViewMessage | None]] = {}
        """Queues by sender and receiver. None marks a broken connection."""
        for number, name in enumerate(self.names):
            self.do(name, self.views[name].start(tuple(self.names[:number][-2:]), self.now))

    def do(self, name: PeerId, effects: list[ViewEffect]) -> None:
        for effect in effects:
            if isinstance(effect, SendToPeer):
                assert isinstance(effect.message, ViewMessage)
                self._line(name, effect.to).append(effect.message)

    def _line(self, sender: PeerId, to: PeerId) -> list[ViewMessage | None]:
        return self.lines.setdefault((sender, to), [])

    def kill(self, name: PeerId) -> None:
        if self.views.pop(name, None) is not None:
            for other in self.views:
                self._line(name, other).append(None)

    def deliver_one(self) -> bool:
        """Deliver the first message of a randomly chosen queue."""
        busy = [line for line, queue in self.lines.items() if queue]
        if not busy:
            return False
        sender, to = self.rng.choice(busy)
        message = self.lines[sender, to].pop(0)
        self.now += 1_000
        view = self.views.get(to)
        if view is None:
            if sender in self.views:
                self._line(to, sender).append(None)
        elif message is None:
            self.do(to, view.on_link_lost(sender, self.now))
        else:
            self.do(to, view.receive(message, sender, self.now))
        return True

    def wake(self, name: PeerId, timer: tuple[str, None]) -> None:
        if name in self.views:
            self.do(name, self.views[name].on_timer(timer, self.now))

    def settle(self) -> None:
        for _ in range(100_000):
            if not self.deliver_one():
                return
        raise AssertionError("they never stop talking")

    def one_sided(self) -> list[tuple[PeerId, PeerId]]:
        return [
            (name, other)
            for name, view in self.views.items()
            for other in view.active
            if other not in self.views or name not in self.views[other].active
        ]
