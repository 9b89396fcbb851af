"""Faults of a simulated world, as episodes: drawn from the seed, done to the world, and undone.

To add a fault: a row in `cluster.faults.FAULTS`, which names it for everybody; one in
`SIMULATED_FAULTS`, which says whom it hits and how it is done; and in `cluster.sim.schedules` how often it comes
in which schedule.

An episode begins, lasts, and is undone. Episodes are numbered in order of time, and any subset of them is again a
schedule, which is what lets a failing run be shrunk.

The premise of every promise about data is kept here: only `victims`, fewer than W nodes, ever lose
a disk or what is on it, so that of the W disks that prove a write one always survives.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.effects import Response
from cluster.facts import FaultHealed, FaultInjected, ProcessObserved
from cluster.faults import FAULTS, FaultKind, LastingFault
from cluster.inputs import ForgetCommand
from cluster.membership.members import NodeId
from cluster.sim.disk import SYNC_US, Disk
from cluster.sim.network import LinkConditions
from cluster.sim.options import WorldOptions
from cluster.sim.world import EPOCH_US, RandomStreams, World


class Episode(Struct, frozen=True):
    """One fault and its end. Times are microseconds since the safety phase began."""

    number: int
    kind: LastingFault
    at: int
    lasts: int
    subject: str
    peers: tuple[str, ...] = ()
    amount: int = 0
    """Per mille of packets lost, microseconds of delay, of an fsync or of a clock's error,
    records that rot; 1 for a kill that takes the machine along, for a cut of both directions; the
    age in microseconds of a backup when it is restored."""

    @property
    def ends(self) -> int:
        return self.at + self.lasts

    def line(self) -> str:
        """For people: a number, when, what, whom."""
        peers = f" {' '.join(self.peers)}" if self.peers else ""
        amount = f" {self.amount}" if self.amount else ""
        span = f"{self.at / SECOND:7.3f} s for {self.lasts / SECOND:.3f} s"
        return f"{self.number:4} {span}  {self.kind} {self.subject}{peers}{amount}"


def node_names(nodes: int) -> list[str]:
    """n1, n2, ... in this order."""
    return [f"n{index}" for index in range(1, nodes + 1)]


def victims(options: WorldOptions) -> tuple[str, ...]:
    """The nodes that may lose a disk: fewer than W, so that a write's last proof is never lost."""
    rng = RandomStreams(options.seed).stream("victims")
    everybody = node_names(options.nodes)
    return tuple(sorted(rng.sample(everybody, options.write_quorum - 1)))


# --- who is hurt, and how hard -----------------------------------------------------------------------

Drawn = tuple[str, tuple[str, ...], int]
"""(subject, peers, amount); an empty subject: nobody may suffer this here."""


def anybody(options: WorldOptions, rng: Random) -> str:
    return rng.choice(node_names(options.nodes))


def _kill(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    return anybody(options, rng), (), int(rng.random() < 0.3)


def _somebody(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    return anybody(options, rng), (), 0


def _partition(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    everybody = node_names(options.nodes)
    side = sorted(rng.sample(everybody, rng.randint(1, options.nodes - 1)))
    return side[0], tuple(side[1:]), 0


def _cut(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    a, b = rng.sample(node_names(options.nodes), 2)
    return a, (b,), int(rng.random() < 0.4)


def _loss(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    return anybody(options, rng), (), rng.randint(50, 900)


def _delay(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    return anybody(options, rng), (), rng.randint(2, 400) * MS


def _victim(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    candidates = victims(options)
    chance = rng.random()
    return (candidates[int(chance * len(candidates))] if candidates else ""), (), 0


def _rot(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    subject, peers, _ = _victim(options, rng, _fresh)
    return subject, peers, rng.randint(1, 5)


def _slow_disk(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    return anybody(options, rng), (), rng.randint(5, 400) * MS


def _skew(options: WorldOptions, rng: Random, _fresh: int) -> Drawn:
    return anybody(options, rng), (), rng.randint(-5_000, 5_000) * MS


def _newcomer(_options: WorldOptions, _rng: Random, fresh: int) -> Drawn:
    return f"n{fresh}", (), 0


# --- doing it ----------------------------------------------------------------------------------------

REVIVE_US = 500 * MS
"""A node that ended by itself though it should run is started again after this."""
DRIFT_PPM_MAX = 2_000
ProcessState = Literal["starting", "running", "paused", "gone"]


class DiskLoss(Struct, frozen=True):
    """A disk no longer holds what it had acknowledged before `at`."""

    node: NodeId
    at: int
    why: FaultKind
    key: bytes = b""
    """The one record that rotted; empty when everything is gone."""


class EpisodeInjector:
    """Does the episodes of a schedule to a world, and undoes them.

    Episodes overlap, so nothing is toggled: each effect (down, paused, links, a disk, a clock) is
    computed anew from the episodes in force. What is done is told as the lab tells it, so that
    incidents see a simulated kill as they see a real one.
    """

    def __init__(self, world: World, episodes: tuple[Episode, ...]) -> None:
        self._world = world
        self._episodes = episodes
        self._rng = world.random.stream("hand")  # by this name since the first worlds
        self._active: dict[int, Episode] = {}
        self._down: dict[str, set[int]] = {}
        self.losses: list[DiskLoss] = []
        self.expected: list[str] = []
        """Nodes that should run when nothing holds them down, in the order in which they came."""
        self._parting: list[str] = []
        """Of them, those that are leaving for good."""
        self.begun: list[tuple[int, Episode]] = []
        """What was done, and when (world time)."""
        self._past: dict[str, int] = {}
        """The last boot epoch that each wiped disk knew of."""
        self._restored: dict[str, int] = {}
        """The commit count of each disk that needs `--restored`. The flag is given until the disk is written."""
        self._over = False

    # --- beginning and end ---------------------------------------------------------------------

    def found(self, nodes: list[str]) -> None:
        """Start the first nodes; the first one founds the cluster."""
        late = {episode.subject for episode in self._episodes if episode.kind == "late start"}
        nodes = [name for name in nodes if name not in late]
        for name in nodes:
            self.expected.append(name)
            self._world.start(name, () if name == nodes[0] else (nodes[0],))
            self._observe(name, "running")

    def intend(self, episodes: tuple[Episode, ...]) -> None:
        """These are to be played, and no others: before `play`."""
        self._episodes = episodes

    def play(self) -> None:
        """Plan all episodes from now on."""
        start = self._world.now
        for episode in self._episodes:
            self._world.at(start + episode.at, lambda e=episode: self.begin(e))
        self._world.after(REVIVE_US, self._revive)

    def heal(self) -> None:
        """End everything that is in force, for good, and start whoever is down."""
        self._over = True
        over, self._active = list(self._active.values()), {}
        for episode in over:
            SIMULATED_FAULTS[episode.kind].end(self, episode)
        self._world.network.heal()
        conditions = self._world.network.conditions
        self._world.network.conditions = LinkConditions(latency_us=conditions.latency_us)

    def clean_kills(self, settled_us: int, within_us: int) -> list[tuple[int, Episode]]:
        """Kills so far that nothing else obscures, and when they were made.

        No other episode is in force from `settled_us` before to `within_us` after, and the node
        stays away for that long.
        """
        return [
            (at, kill)
            for at, kill in self.begun
            if kill.kind == "kill"
            and kill.lasts >= within_us
            and at + within_us <= self._world.now
            and not any(
                other is not kill
                and begun < at + within_us
                and begun + other.lasts > at - settled_us
                for begun, other in self.begun
            )
        ]

    @property
    def idle(self) -> bool:
        """Whether nothing is being done to this world."""
        return not self._active and not self._parting

    def _revive(self) -> None:
        """A supervisor: who ended by itself is started again."""
        self._world.after(REVIVE_US, self._revive)
        for name in [n for n in self._parting if self._world.host(n).node is None]:
            self._parting.remove(name)
            if self._world.host(name).disk.meta("left"):
                self.expected.remove(name)
        for name in self.expected:
            host = self._world.host(name)
            if host.node is None and not self._down.get(name):
                if host.halted is not None and host.halted.kind in ("forgotten", "newer-disk"):
                    self._empty(name, "forget")
                self._start(name)

    # --- episodes ------------------------------------------------------------------------------

    def begin(self, episode: Episode) -> None:
        """Do this now. One that lasts 0 is in force until `end`."""
        if self._over:
            return
        self._active[episode.number] = episode
        self.begun.append((self._world.now, episode))
        SIMULATED_FAULTS[episode.kind].begin(self, episode)
        if episode.lasts:
            self._world.after(episode.lasts, partial(self.end, episode.number))

    def end(self, number: int) -> bool:
        """Undo an episode; False when it is not in force any more."""
        episode = self._active.pop(number, None)
        if episode is not None:
            SIMULATED_FAULTS[episode.kind].end(self, episode)
        return episode is not None

    def in_force(self) -> tuple[Episode, ...]:
        """The faults in force, in the order in which they began."""
        return tuple(self._active.values())

    # --- processes -----------------------------------------------------------------------------

    def kill(self, episode: Episode) -> None:
        """End its process; with an amount its machine too."""
        self._hold_down(episode)
        name = episode.subject
        if self._world.host(name).node is not None:
            self._tell("kill", name)
            self._world.kill(name, silent=episode.kind == "kill" and bool(episode.amount))
            self._observe(name, "gone")

    def wipe(self, episode: Episode) -> None:
        """Kill it and replace its disk."""
        self.kill(episode)
        self._empty(episode.subject, "wipe")

    def _empty(self, name: str, why: FaultKind) -> None:
        lost = self._world.host(name).disk.epoch
        self._past[name] = max(lost, self._past.get(name, 0))
        self._world.wipe(name)
        self._restored.pop(name, None)
        self._disks(name)
        self._lose(name, why)

    def back_up(self, episode: Episode) -> None:
        """Copy the node's disk now. After `episode.amount`, kill the node and put the copy in place."""
        backup = self._world.host(episode.subject).disk.backup()
        self._down.setdefault(episode.subject, set())
        self._world.after(episode.amount, lambda: self._put_back(episode, backup))

    def _put_back(self, episode: Episode, backup: Disk) -> None:
        if episode.number not in self._active:
            return
        self.kill(episode)
        name = episode.subject
        host = self._world.host(name)
        self._past[name] = max(host.disk.epoch, self._past.get(name, 0))
        host.disk = backup
        self._disks(name)
        self._lose(name, episode.kind)
        if episode.kind == "restore":
            self._restored[name] = backup.commits

    def misconfigure(self, episode: Episode) -> None:
        """Restart the node with `episode.peers` as its founders."""
        config = self._world.config
        architecture = replace(config.architecture, founders=episode.peers)
        self._world.host(episode.subject).config = replace(config, architecture=architecture)
        self.kill(episode)
        self.start_member(episode)

    def reconfigure(self, episode: Episode) -> None:
        """Restart the node with the cluster's founders."""
        self._world.host(episode.subject).config = None
        self.kill(episode)
        self.restart(episode)

    def start_member(self, episode: Episode) -> None:
        """Start a node that might never have run, and expect it to run from now on."""
        if episode.subject not in self.expected:
            self.expected.append(episode.subject)
        self.restart(episode)

    def forget(self, episode: Episode) -> None:
        """Kill it, and tell the others that it is lost for good as soon as one of them takes that.

        It returns on its old disk, is refused, and is given an empty one by `_revive`.
        """
        self.kill(episode)
        self._tell_lost(episode)

    def _tell_lost(self, episode: Episode) -> None:
        world, name = self._world, NodeId(episode.subject)
        if episode.number not in self._active or world.host(name).node is not None:
            return
        others = [n for n in self.expected if n != name and world.host(n).running]
        if others:
            told = self._rng.choice(others)
            world.ask(told, ForgetCommand((name,)), lambda answer: self._was_told(name, answer))
        world.after(REVIVE_US, lambda: self._tell_lost(episode))

    def _was_told(self, name: str, answer: Response | None) -> None:
        """None: it is done, or nobody knows."""
        if answer is None:
            self._lose(name, "forget")

    def leave(self, episode: Episode) -> None:
        self._hold_down(episode)
        name = episode.subject
        if self._world.host(name).node is not None:
            self._tell("leave", name)
            self._world.leave(name)

    def _hold_down(self, episode: Episode) -> None:
        self._down.setdefault(episode.subject, set()).add(episode.number)

    def restart(self, episode: Episode) -> None:
        """Start it again, unless something else holds it down."""
        name = episode.subject
        self._down[name].discard(episode.number)
        if not self._down[name] and self._world.host(name).node is None:
            self._start(name)
        self._heal_told("leave" if episode.kind == "leave" else "kill", name)

    def _start(self, name: str) -> None:
        host, now = self._world.host(name), self._world.now
        behind = self._past.get(name, 0) - (now + host.clock.offset_us) // EPOCH_US
        if not host.disk.epoch and behind >= 0:
            # With an empty disk only the clock tells a life from the one before it, and a clock
            # that was set back behind that life's boot cannot. To replace a disk takes longer than
            # these clocks are wrong.
            self._world.after((behind + 1) * EPOCH_US, lambda: self._start_if_down(name))
            return
        others = tuple(other for other in self.expected if other != name)
        if host.halted is not None and host.halted.older_copy:
            self._follow_restore_procedure(name)
        self._world.start(name, others, restored=self._restored.get(name) == host.disk.commits)
        self._observe(name, "running")
        self._pauses(name)

    def _follow_restore_procedure(self, name: str) -> None:
        """Add `--restored` for a node that was rejected as an older copy, as its operator would."""
        if self._world.config.architecture.kind == "majority":
            self._restored[name] = self._world.host(name).disk.commits

    def _start_if_down(self, name: str) -> None:
        if self._world.host(name).node is None and not self._down.get(name):
            self._start(name)

    def join(self, episode: Episode) -> None:
        if episode.subject not in self.expected:
            self.expected.append(episode.subject)
            self._start(episode.subject)

    def part(self, episode: Episode) -> None:
        """Send a newcomer away for good."""
        name = episode.subject
        if not self._over and name not in self._parting and self._world.host(name).running:
            self._parting.append(name)
            self._world.leave(name)

    def pause(self, episode: Episode) -> None:
        if self._world.host(episode.subject).running:
            self._tell("pause", episode.subject)
        self._pauses(episode.subject)

    def resume(self, episode: Episode) -> None:
        """Let it go on, unless another episode has it stopped."""
        self._pauses(episode.subject)
        self._heal_told("pause", episode.subject)

    def _pauses(self, name: str) -> None:
        host = self._world.host(name)
        wanted = any(e.kind == "pause" and e.subject == name for e in self._active.values())
        if host.node is None or wanted == host.paused:
            return
        if wanted:
            self._world.pause(name)
        else:
            self._world.resume(name)
        self._observe(name, "paused" if wanted else "running")

    # --- links, disks, clocks ------------------------------------------------------------------

    def hurt_links(self, episode: Episode) -> None:
        """Cut, slow down or make lossy."""
        self._tell(episode.kind, episode.subject, self._peers(episode))
        self._links()

    def mend_links(self, episode: Episode) -> None:
        self._links()
        self._heal_told(episode.kind, episode.subject, self._peers(episode))

    def _peers(self, episode: Episode) -> tuple[NodeId, ...]:
        """The peers as facts name them: of a partition the other side."""
        if episode.kind != "partition":
            return tuple(map(NodeId, episode.peers))
        side = {episode.subject, *episode.peers}
        return tuple(name for name in self._world.hosts if name not in side)

    def hurt_disk(self, episode: Episode) -> None:
        """Fill it or slow it down."""
        self._tell(episode.kind, episode.subject)
        self._disks(episode.subject)

    def mend_disk(self, episode: Episode) -> None:
        self._disks(episode.subject)
        self._heal_told(episode.kind, episode.subject)

    def skew_clock(self, episode: Episode) -> None:
        """Set it wrong, and let it drift."""
        self._tell("skew", episode.subject)
        self._clocks(episode.subject)

    def mend_clock(self, episode: Episode) -> None:
        """Set it right at the next boot."""
        self._clocks(episode.subject)
        self._heal_told("skew", episode.subject)

    def rot(self, episode: Episode) -> None:
        """Damage some records on its disk. What is damaged stays so until it is written again."""
        disk = self._world.host(episode.subject).disk
        places = disk.places()
        for partition, key in self._rng.sample(places, min(episode.amount, len(places))):
            if disk.rot(partition, key):
                self._lose(episode.subject, "rot", key)
        self._tell("rot", episode.subject)

    def _links(self) -> None:
        """All links anew, from the episodes in force."""
        network = self._world.network
        network.heal()
        everybody = list(self._world.hosts)
        for episode in self._active.values():
            if not FAULTS[episode.kind].on_links:
                continue
            subject, peers = NodeId(episode.subject), tuple(NodeId(p) for p in episode.peers)
            others = [name for name in everybody if name != subject]
            match episode.kind:
                case "partition":
                    side = (subject, *peers)
                    network.partition(side, tuple(n for n in everybody if n not in side))
                case "isolate":
                    network.partition((subject,), tuple(others))
                case "cut":
                    network.cut(subject, peers[0], both=bool(episode.amount))
                case "loss":
                    for other in others:
                        network.lossy(subject, other, episode.amount / 1_000)
                        network.lossy(other, subject, episode.amount / 1_000)
                case "delay":
                    for other in others:
                        network.slow(subject, other, episode.amount)
                case forgotten:
                    raise NotImplementedError(f"{forgotten!r} does nothing to simulated links yet")

    def _disks(self, name: str) -> None:
        mine = [e for e in self._active.values() if e.subject == name]
        slow = max((e.amount for e in mine if e.kind == "slow disk"), default=0)
        disk = self._world.host(name).disk
        disk.sync_us = (slow // 4, slow) if slow else SYNC_US
        disk.full = any(e.kind == "full disk" for e in mine)

    def _clocks(self, name: str) -> None:
        mine = [e for e in self._active.values() if e.subject == name and e.kind == "skew"]
        offset = mine[-1].amount if mine else 0
        drift = max(-5 * SECOND, min(offset, 5 * SECOND)) * DRIFT_PPM_MAX // (5 * SECOND)
        self._world.skew(name, offset, drift)

    # --- telling -------------------------------------------------------------------------------

    def _lose(self, name: str, why: FaultKind, key: bytes = b"") -> None:
        self.losses.append(DiskLoss(NodeId(name), self._world.now, why, key))

    def lost_since(self, node: NodeId, since: int, key: bytes) -> bool:
        """Whether a disk has lost what it had of a key at that time."""
        return any(
            loss.node == node and loss.at >= since and loss.key in (b"", key)
            for loss in self.losses
        )

    def _tell(self, kind: FaultKind, subject: str, peers: tuple[NodeId, ...] = ()) -> None:
        self._world.tell(FaultInjected(kind, NodeId(subject), peers))

    def _heal_told(self, kind: FaultKind, subject: str, peers: tuple[NodeId, ...] = ()) -> None:
        self._world.tell(FaultHealed(kind, NodeId(subject), peers))

    def _observe(self, name: str, state: ProcessState) -> None:
        host = self._world.host(name)
        self._world.tell(ProcessObserved(host.name, state, host.boots, host.window))


class SimulatedFault(Struct, frozen=True):
    draw: Callable[[WorldOptions, Random, int], Drawn]
    """Whom it hits; given the number that a newcomer would have."""
    begin: Callable[[EpisodeInjector, Episode], None]
    end: Callable[[EpisodeInjector, Episode], None]


def _stays(_injector: EpisodeInjector, _episode: Episode) -> None:
    """A fault that cannot be undone."""


_do = EpisodeInjector
SIMULATED_FAULTS: Final[dict[LastingFault, SimulatedFault]] = {
    "kill": SimulatedFault(_kill, _do.kill, _do.restart),
    "pause": SimulatedFault(_somebody, _do.pause, _do.resume),
    "partition": SimulatedFault(_partition, _do.hurt_links, _do.mend_links),
    "cut": SimulatedFault(_cut, _do.hurt_links, _do.mend_links),
    "isolate": SimulatedFault(_somebody, _do.hurt_links, _do.mend_links),
    "loss": SimulatedFault(_loss, _do.hurt_links, _do.mend_links),
    "delay": SimulatedFault(_delay, _do.hurt_links, _do.mend_links),
    "wipe": SimulatedFault(_victim, _do.wipe, _do.restart),
    "rot": SimulatedFault(_rot, _do.rot, _stays),
    "slow disk": SimulatedFault(_slow_disk, _do.hurt_disk, _do.mend_disk),
    "full disk": SimulatedFault(_somebody, _do.hurt_disk, _do.mend_disk),
    "skew": SimulatedFault(_skew, _do.skew_clock, _do.mend_clock),
    "join": SimulatedFault(_newcomer, _do.join, _do.part),
    "leave": SimulatedFault(_somebody, _do.leave, _do.restart),
    "forget": SimulatedFault(_victim, _do.forget, _do.restart),
    "late start": SimulatedFault(_somebody, _do.kill, _do.start_member),
    "restore": SimulatedFault(_victim, _do.back_up, _do.restart),
    "rollback": SimulatedFault(_victim, _do.back_up, _do.restart),
    "misconfigure": SimulatedFault(_somebody, _do.misconfigure, _do.reconfigure),
}
