"""The simulated machines and their clocks."""

from __future__ import annotations

from typing import Final

from cluster.config import Config
from cluster.node.node import Node
from cluster.protocol.effects import Halt, Send
from cluster.protocol.inputs import Input, RequestId, TimerKey
from cluster.sim.disk import Disk
from cluster.values.members import Address, NodeId

PPM: Final = 1_000_000


class Clock:
    """A machine's clock, which can have an offset and a drift.

    A change of `offset_us` takes effect at the next boot, because a running node uses monotonic
    time (see `cluster.runtime.clock`). A change of drift takes effect immediately, without a jump.
    """

    def __init__(self) -> None:
        self.offset_us = 0
        self.drift_ppm = 0
        self._real = 0
        self._local = 0

    def apply_boot_offset(self, now: int) -> None:
        """Apply the current offset, as a starting process does when it reads the system clock."""
        self._real, self._local = now, now + self.offset_us

    def set_drift(self, now: int, ppm: int) -> None:
        """Set the drift in parts per million. A negative value makes the clock run slow."""
        self._local, self._real = self.to_local_us(now), now
        self.drift_ppm = ppm

    def to_local_us(self, now: int) -> int:
        """Convert the simulation time `now` to this clock's time."""
        passed = now - self._real
        if self.drift_ppm:
            return self._local + passed + passed * self.drift_ppm // PPM
        return self._local + passed

    def to_sim_us(self, local_us: int, now: int) -> int:
        """Return the simulation time at which this clock will show `local_us`, but no earlier than
        `now`.
        """
        remaining = local_us - self.to_local_us(now)
        if remaining <= 0:
            return now
        if not self.drift_ppm:
            return now + remaining
        # Round up, because a timer may fire a microsecond late but never early.
        return now - (-remaining * PPM // (PPM + self.drift_ppm))


class Host:
    """A simulated machine with its clock, disk and node process."""

    def __init__(self, name: NodeId, index: int) -> None:
        self.name = name
        self.node_name = name
        """The name that the host's node uses in the cluster."""
        self.index = index
        self.address = Address(f"10.{index >> 16}.{index >> 8 & 255}.{index & 255}:7000")
        self.http_address = Address(f"10.{index >> 16}.{index >> 8 & 255}.{index & 255}:8000")
        self.advertised: Address | None = None
        """The gossip address that this host's node advertises without binding it, if any."""
        self.clock = Clock()
        self.disk = Disk()
        self.config: Config | None = None
        """The configuration for this host's next start, if it differs from the simulation's."""
        self.node: Node | None = None
        self.boots = 0
        self.paused = False
        self.silent = False
        """Whether the whole machine is down, so that connections time out instead of being refused.
        """
        self.halted: Halt | None = None
        self.timers: dict[TimerKey, int] = {}
        """The deadline of each active timer, in local time."""
        self.held: list[tuple[int, Input]] = []
        """Inputs that arrived while the process was paused or clogged, each with its boot number.
        """
        self.held_datagrams = 0
        self.clogged = False
        """Whether incoming and outgoing messages are held back while timers keep running."""
        self.unsent: list[Send] = []
        self.open_requests: set[RequestId] = set()
        self.lag_us = 0
        """Maximum timer delay since the last metrics report."""
        self.latest_commit_us = 0
        """Duration of the latest finished commit. As in `CommitTimer`, it counts while the next one runs."""
        self.commit_us = 0
        """Duration of the latest disk commit that ended since the last metrics report."""
        self.commit_began_at = 0
        """Start time of the running disk commit, or 0 if there is none."""
        self.bytes_out = 0

    @property
    def is_copy(self) -> bool:
        """Whether the host runs a copy of another host's node."""
        return self.node_name != self.name

    @property
    def running(self) -> bool:
        """Whether the host has a node process that is not paused."""
        return self.node is not None and not self.paused
