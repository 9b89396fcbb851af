"""Pairs about failure detection: what silence proves, whom to ask, and what asking costs."""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, Config
from cluster.effects import Persist, PutRecord
from cluster.experiments.pair_cluster import QUIET, ObservedBeliefs, PairCluster
from cluster.experiments.pair_record import (
    Figure,
    Pair,
    PairOutcome,
    PairRun,
    Quoted,
    Way,
    check,
    in_seconds,
)
from cluster.facts import Fact, ProbeMissed
from cluster.membership.members import NodeId
from cluster.messages import Ack, Packet, Ping, PutRequest
from cluster.sim.world import Host

NODES: Final = 5

# --- pair 1: a process stopped for two seconds (SIGSTOP), detected with and without a suspicion period ---
#
# The wrong way takes one missed answer for a death, and a death for a departure: who has not answered
# a ping within its period (300 ms) is dead and off the ring. The right way is the demo's own: a suspect
# has some seconds to say that it lives, with a higher incarnation, and keeps its place. Nothing else
# differs. Both ways ask others to try as well, which does not help here: who stands still answers
# nobody. What moves is counted where it lands: copies on disks that did not have them before.

STOPPED: Final = NodeId("n3")
KEYS: Final = 1_000
PAUSE_US: Final = 2 * SECOND
AFTER_US: Final = 5 * SECOND
"""Looked at for so long after the pause: a suspicion of before has ended by then."""
HEARTBEAT: Final = replace(
    QUIET,
    membership=replace(
        QUIET.membership,
        suspicion="fixed",
        suspicion_min_us=0,
        suspicion_max_us=0,
        crash_suspicion_us=0,
        evict_after_us=0,
    ),
)
"""One missed answer is death, and death is departure at once."""


class PauseResult(Struct):
    suspected_by: int
    dead_at: int
    """Nodes that held it dead."""
    dead_after_us: int
    """From the stop to the first of them; 0 when there was none."""
    incarnations: int
    """By how many the stopped node's own has risen."""
    ring_changes: int
    moved: int
    """Copies on disks that had none of that key before."""
    copies: int
    """Of all keys, before."""


def play_missed_heartbeat(run: PairRun) -> PairOutcome:
    """The same two seconds, by timeout and by suspicion."""
    timeout = _pause(PairCluster(run, "wrong", NODES, HEARTBEAT), run.seed)
    suspicion = _pause(PairCluster(run, "right", NODES), run.seed)
    others = (NODES - 1, "other nodes")
    return PairOutcome(
        wrong=(
            *_pause_figures(timeout),
            Figure(
                "from the stop to the first such verdict",
                in_seconds(timeout.dead_after_us),
                "s",
                code="false-death-time",
            ),
        ),
        right=_pause_figures(suspicion),
        claims=(
            check(
                "by timeout: a process that lives is declared dead",
                (timeout.dead_at, ">=", 1, "nodes believe it"),
                of=others,
            ),
            check(
                "by timeout: its keys are copied to others for nothing",
                (timeout.moved, ">", 0, "copies moved"),
                of=(timeout.copies, "copies"),
            ),
            check(
                "by suspicion: its silence is noticed",
                (suspicion.suspected_by, ">=", 1, "nodes suspect it"),
                of=others,
            ),
            check(
                "by suspicion: nobody declares it dead",
                (suspicion.dead_at, "==", 0, "nodes believe it dead"),
                of=others,
            ),
            check(
                "by suspicion: it refutes, with an incarnation one higher",
                (suspicion.incarnations, "==", 1, "higher"),
                of=(suspicion.suspected_by, "nodes suspected it"),
            ),
            check(
                "by suspicion: nothing moves",
                (suspicion.moved, "==", 0, "copies moved"),
                of=(suspicion.copies, "copies"),
            ),
        ),
    )


def _pause_figures(result: PauseResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "nodes that declare the living process dead",
            result.dead_at,
            "nodes",
            code="false-deaths",
        ),
        Figure("copies moved", result.moved, f"of {result.copies:,}", code="replicas-moved"),
        Figure("nodes that suspect it", result.suspected_by, "nodes", code="suspecting-nodes"),
        Figure(
            "times a node took it off its ring, or back",
            result.ring_changes,
            "times",
            code="ring-changes",
        ),
    )


def _pause(cluster: PairCluster, seed: int) -> PauseResult:
    world = cluster.world
    keys = [b"k%d" % number for number in range(KEYS)]
    cluster.write((f"n{i % NODES + 1}", PutRequest(key, b"v")) for i, key in enumerate(keys))
    probe_period_us = world.config.membership.probe_period_us
    cluster.run(SECOND + Random(f"{seed}/pause").randrange(probe_period_us))
    disks = {host.name: {key for _, key in host.disk.places()} for host in world.hosts.values()}
    copies, moved = sum(map(len, disks.values())), 0
    cluster.note(f"{KEYS:,} keys are written, {copies:,} copies are on disks")

    def write(host: Host, persist: Persist) -> None:
        nonlocal moved
        for asked in persist.writes:
            if isinstance(asked, PutRecord) and asked.key not in disks[host.name]:
                disks[host.name].add(asked.key)
                moved += 1

    world.persist_watchers.append(write)
    beliefs = ObservedBeliefs(world)
    before = cluster.node(STOPPED).members.own.incarnation
    stopped_at = world.now
    world.pause(STOPPED)
    cluster.note(f"{STOPPED} stands still")
    cluster.run(PAUSE_US)
    if dead := beliefs.dead_at(STOPPED):
        cluster.note(f"{len(dead)} of {NODES - 1} nodes have declared it dead")
    else:
        suspects = beliefs.suspected_by(STOPPED)
        cluster.note(f"{suspects} of {NODES - 1} nodes suspect it, none has declared it dead")
    world.resume(STOPPED)
    cluster.note(f"{STOPPED} goes on, after {PAUSE_US / SECOND:g} s")
    cluster.run(AFTER_US)
    cluster.settle()
    cluster.note(f"all agree that {STOPPED} lives; {moved} copies have moved")
    dead = beliefs.dead_at(STOPPED)
    return PauseResult(
        suspected_by=beliefs.suspected_by(STOPPED),
        dead_at=len(dead),
        dead_after_us=min(dead) - stopped_at if dead else 0,
        incarnations=cluster.node(STOPPED).members.own.incarnation - before,
        ring_changes=beliefs.ring_changes,
        moved=moved,
        copies=copies,
    )


MISSED_HEARTBEAT: Final = Pair(
    "missed-heartbeat",
    1,
    "Don't call one missed heartbeat a death.",
    "Do suspect, and let the accused refute.",
    play_missed_heartbeat,
)


# --- pair 2: one broken link, between n1 and n2, with direct probes alone and with indirect ones ---
#
# The wrong way takes its own link for the world: nobody else is asked, and silence is a verdict. The
# half way gives the accused time to refute, which it does, again and again, for the link stays
# broken. The right way asks three others to try (SWIM's ping-req): their answer comes, and nobody is
# accused at all. Only how many are asked and how long a suspect has differs.
#
# An ack is counted where it arrives: from the one it speaks for it is direct, from another indirect.

ENDS: Final = (NodeId("n1"), NodeId("n2"))
"""Of the broken link."""
LASTING_US: Final = 20 * SECOND
ASKING: Final = QUIET.membership
ALONE: Final = replace(ASKING, indirect_probes=0)
AT_ONCE: Final = replace(
    ALONE, suspicion="fixed", suspicion_min_us=0, suspicion_max_us=0, crash_suspicion_us=0
)


class BrokenLinkResult(Struct):
    """The beliefs and probes seen while the link was broken."""

    missed: int = 0
    """Direct pings between the ends that nobody answered."""
    direct: int = 0
    indirect: int = 0
    """Acks of one end that reached the other, by either way."""
    accused: int = 0
    """Suspicions that began, at any node."""
    dead_at: int = 0
    """Nodes that held an end dead, one for each end."""
    refuted: int = 0
    """By how many the incarnations of the ends have risen."""


def play_own_link(run: PairRun) -> PairOutcome:
    """The same broken link: judged alone and at once, alone with time to refute, and with help."""
    alone = _break_link(PairCluster(run, "wrong", NODES, replace(QUIET, membership=AT_ONCE)))
    patient = _break_link(PairCluster(run, "wrong", NODES, replace(QUIET, membership=ALONE)))
    asking = _break_link(PairCluster(run, "right", NODES))
    believers = (2 * (NODES - 1), "beliefs there could be")
    missed = (asking.missed, "pings missed")
    return PairOutcome(
        wrong=(
            *_link_figures(alone),
            Figure(
                "with time to refute, nobody asked: suspicions",
                patient.accused,
                "suspicions",
                code="direct-only-suspicions",
            ),
            Figure(
                "with time to refute, nobody asked: refuted",
                patient.refuted,
                "times",
                code="direct-only-refutations",
            ),
        ),
        right=_link_figures(asking),
        claims=(
            check(
                "by one's own link: a healthy node is declared dead",
                (alone.dead_at, ">=", 1, "beliefs that an end is dead"),
                of=believers,
            ),
            check(
                "with time to refute, but nobody asked: the healthy are accused again and again",
                (patient.refuted, ">=", 2, "times refuted"),
                of=(patient.accused, "suspicions"),
            ),
            check(
                "asking others: no answer comes over the broken link",
                (asking.direct, "==", 0, "direct acks"),
                of=missed,
            ),
            check(
                "asking others: the answers come round the corner",
                (asking.indirect, ">", 0, "indirect acks"),
                of=missed,
            ),
            check(
                "asking others: nobody is even suspected",
                (asking.accused, "==", 0, "suspicions"),
                of=missed,
            ),
            check(
                "asking others: neither end is dead anywhere",
                (asking.dead_at, "==", 0, "beliefs that an end is dead"),
                of=believers,
            ),
        ),
    )


def _link_figures(result: BrokenLinkResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "beliefs that a healthy node is dead", result.dead_at, "beliefs", code="false-deaths"
        ),
        Figure(
            "suspicions of healthy nodes", result.accused, "suspicions", code="false-suspicions"
        ),
        Figure("pings over the broken link", result.missed, "pings", code="missed-pings"),
        Figure("acks over the broken link", result.direct, "acks", code="direct-acks"),
        Figure("acks through others", result.indirect, "acks", code="indirect-acks"),
    )


def _break_link(cluster: PairCluster) -> BrokenLinkResult:
    result = BrokenLinkResult()
    cluster.run(SECOND)
    beliefs = ObservedBeliefs(cluster.world)

    def hear(fact: Fact) -> None:
        match fact.payload:
            case ProbeMissed(target) if {fact.node, target} == set(ENDS):
                result.missed += 1
            case _:
                pass

    def receive(host: Host, packet: Packet) -> None:
        body = packet.body
        if not isinstance(body, Ack) or host.name == body.target:
            return
        if {host.name, body.target} == set(ENDS):
            if packet.sender == body.target:
                result.direct += 1
            else:
                result.indirect += 1

    cluster.world.watchers.append(hear)
    cluster.world.packet_watchers.append(receive)
    before = _incarnations(cluster)
    one, other = ENDS
    cluster.world.network.cut(one, other)
    membership = cluster.world.config.membership
    helpers = membership.indirect_probes
    asked = f"{helpers} others are asked" if helpers else "nobody else is asked"
    patience = membership.suspicion_min_us / SECOND
    grace = f"a suspect has {patience:g} s" if patience else "no suspicion"
    cluster.note(f"the link between {one} and {other} is cut; {asked}, {grace}")
    cluster.run(LASTING_US)
    result.accused = beliefs.accused
    result.dead_at = sum(len(beliefs.dead_at(end)) for end in ENDS)
    result.refuted = _incarnations(cluster) - before
    cluster.note(
        f"after {LASTING_US / SECOND:g} s: {result.accused} suspicions, refuted "
        f"{result.refuted} times; {result.dead_at} times a node held one of them dead"
    )
    return result


def _incarnations(cluster: PairCluster) -> int:
    return sum(cluster.node(end).members.own.incarnation for end in ENDS)


OWN_LINK: Final = Pair(
    "own-link", 2, "Don't trust your own link alone.", "Do ask others to try.", play_own_link
)


# --- pair 3: four kinds of silence, which of them can be told apart, and how soon each is detected ---
#
# A process that is killed leaves its machine's kernel behind: connections close, new ones are refused,
# and that is testimony. One that stands still, one whose links are cut and one whose machine has lost
# its power leave nothing but silence; from outside they are one and the same. The wrong way has one
# patience for all of them (`crash_suspicion_us` as long as a suspicion): a crash that everybody could
# know of waits as long as silence must. The right way believes the kernel sooner; still it asks
# first, because a process may have been started again meanwhile.
#
# Each time is from the fault to the first and to the last survivor that holds n3 dead. All faults of one
# seed are done at one moment of one world, which is somewhere in a probe's period.

SILENT: Final = NodeId("n3")
KILL: Final = "killed"
SILENCES: Final[dict[str, str]] = {
    KILL: f"{SILENT} is killed (kill -9)",
    "stopped": f"{SILENT} stands still (SIGSTOP)",
    "cut off": f"every link of {SILENT} is cut",
    "unplugged": f"the machine of {SILENT} loses its power",
}
SILENCE_CODES: Final = dict(zip(SILENCES, ("kill", "pause", "cut", "power-loss"), strict=True))
"""The stable code for each label in `SILENCES`."""
TESTIMONY_US: Final = 3 * SECOND // 2
"""A killed process is dead everywhere this soon: a probe's period (0.3 s) until nobody has answered,
the wait that a refused connection leaves (0.6 s at most), a round of gossip; and room for a probe more."""
SILENCE_US: Final = 5 * SECOND
"""And one that is only silent this soon: a round of probes and a suspicion that others confirm."""
KNOWN_WITHIN_US: Final = 30 * SECOND
ONE_PATIENCE: Final = replace(
    QUIET,
    membership=replace(
        QUIET.membership,
        crash_suspicion_us=QUIET.membership.suspicion_min_us,
        crash_confirmed_us=0,
    ),
)
ERLANG: Final = Quoted(
    "Erlang's default for a node that is only silent",
    "45 to 75 s",
    "Erlang's kernel: net_ticktime 60 s, net_tickintensity 4; a closed socket is seen at once",
)


class DetectionTime(Struct):
    """From then until the first, and until the last survivor held the node dead."""

    first_us: int
    last_us: int


def play_death_alike(run: PairRun) -> PairOutcome:
    """Each kind in a world of its own, under both ways."""
    alike = _detect_all(run, "wrong", ONE_PATIENCE)
    apart = _detect_all(run, "right", QUIET)
    silent = [time for kind, time in apart.items() if kind != KILL]
    patience = in_seconds(QUIET.membership.suspicion_min_us)
    survivors = (NODES - 1, "survivors")
    verdicts = ((NODES - 1) * len(silent), "verdicts")
    return PairOutcome(
        wrong=_detection_figures(alike),
        right=_detection_figures(apart),
        claims=(
            check(
                "one patience for all: a crash waits as long as silence must",
                (in_seconds(alike[KILL].first_us), ">=", patience, "s until the first knows"),
                of=survivors,
            ),
            check(
                "believing the kernel: a crash is known everywhere before silence proves anything",
                (
                    in_seconds(apart[KILL].last_us),
                    "<=",
                    in_seconds(TESTIMONY_US),
                    "s until all know",
                ),
                of=survivors,
            ),
            check(
                "stopped, cut off or unplugged: none is called dead before its suspicion has ended",
                (
                    in_seconds(min(time.first_us for time in silent)),
                    ">=",
                    patience,
                    "s until the first knows",
                ),
                of=verdicts,
            ),
            check(
                "stopped, cut off or unplugged: from outside they are one and the same",
                (
                    _spread_us(silent) // MS,
                    "<=",
                    QUIET.membership.gossip_period_us // MS,
                    "ms between their verdicts",
                ),
                of=verdicts,
            ),
            check(
                "stopped, cut off or unplugged: each is dead everywhere within seconds",
                (
                    in_seconds(max(time.last_us for time in silent)),
                    "<=",
                    in_seconds(SILENCE_US),
                    "s until all know",
                ),
                of=verdicts,
            ),
        ),
        quoted=(ERLANG,),
    )


def _spread_us(times: list[DetectionTime]) -> int:
    """The time between the first and the last verdict on the same moment of the same world."""
    firsts, lasts = [time.first_us for time in times], [time.last_us for time in times]
    return max(max(firsts) - min(firsts), max(lasts) - min(lasts))


def _detection_figures(times: dict[str, DetectionTime]) -> tuple[Figure, ...]:
    return tuple(
        Figure(
            f"{kind}, until all know",
            in_seconds(time.last_us),
            "s",
            code=f"detection-{SILENCE_CODES[kind]}",
        )
        for kind, time in times.items()
    )


def _detect_all(run: PairRun, way: Way, config: Config) -> dict[str, DetectionTime]:
    rng = Random(f"{run.seed}/death alike")  # verbatim
    phase = rng.randrange(config.membership.probe_period_us)
    times: dict[str, DetectionTime] = {}
    for kind, text in SILENCES.items():
        cluster = PairCluster(run, way, NODES, config)
        cluster.run(SECOND + phase)
        beliefs = ObservedBeliefs(cluster.world)
        did_at = cluster.world.now
        cluster.expected.remove(SILENT)
        _fall_silent(kind, cluster)
        cluster.note(text)
        cluster.wait(
            lambda b=beliefs: len(b.dead_at(SILENT)) >= NODES - 1,
            KNOWN_WITHIN_US,
            f"{SILENT} is dead to all others",
        )
        moments = beliefs.dead_at(SILENT)
        time = times[kind] = DetectionTime(min(moments) - did_at, max(moments) - did_at)
        cluster.note(
            f"the first survivor holds it dead after {in_seconds(time.first_us):g} s, "
            f"the last after {in_seconds(time.last_us):g} s"
        )
    return times


def _fall_silent(kind: str, cluster: PairCluster) -> None:
    world = cluster.world
    match SILENCE_CODES[kind]:
        case "pause":
            world.pause(SILENT)
        case "cut":
            world.network.partition((SILENT,), tuple(map(NodeId, cluster.expected)))
        case "power-loss":
            world.kill(SILENT, silent=True)
        case _:
            world.kill(SILENT)


DEATH_ALIKE: Final = Pair(
    "death-alike",
    3,
    "Don't assume that every death looks alike.",
    "Do believe a kernel that refuses, and give silence its time.",
    play_death_alike,
)


# --- pair 17: the cost of failure detection for each node, with eight nodes and with sixteen ------
#
# The wrong way has every node ping every other in each period, as heartbeats in a mesh do: who joins
# costs every node one ping more, and one answer. The right way is SWIM as the nodes of this cluster
# play it: each pings one member a period, so that its work does not grow with their number. Both ways
# the same nodes answer the pings, gossip, exchange views and compare their hash trees, and all
# of that is counted; only who is pinged differs. That one ping is enough is shown at the end: the
# power of one machine fails, and everybody comes to know.
#
# A message is counted where a node takes it.

FEW: Final = 8
MANY: Final = 16
COUNTED_US: Final = 30 * SECOND
CALM_US: Final = 5 * SECOND
"""After the founding, before anything is counted: its rumours and comparisons are over by then."""
FOUND_WITHIN_US: Final = 30 * SECOND
"""Many times what a verdict takes."""
PERIOD_US: Final = QUIET.membership.probe_period_us
NEVER_US: Final = 100_000 * SECOND
UNASKED: Final = replace(
    QUIET, membership=replace(QUIET.membership, probe_period_us=NEVER_US, health_max=0)
)
"""The nodes' own probes are off: the mesh's pings take their place."""
FIRST_NUMBER: Final = 1_000_000
"""Of the mesh's pings: far from any number of a node's own."""


class ProbeLoad(Struct):
    """Messages taken by all nodes together while it was counted."""

    nodes: int
    messages: int = 0
    pings: int = 0

    @property
    def each(self) -> float:
        """Messages of one node in a second."""
        return self.messages * SECOND / COUNTED_US / self.nodes


def play_asking_all(run: PairRun) -> PairOutcome:
    """Both ways with eight nodes and with sixteen."""
    mesh = [_count(run, "wrong", nodes)[1] for nodes in (FEW, MANY)]
    few = _count(run, "right", FEW)[1]
    cluster, many = _count(run, "right", MANY)
    swim = [few, many]
    knew = _unplug_last(cluster)
    return PairOutcome(
        wrong=_load_figures(*mesh),
        right=_load_figures(*swim),
        claims=(
            check(
                "asking all: with twice the nodes, each has twice the messages",
                (_growth(*mesh), ">=", 2, "times as many"),
                of=(sum(load.messages for load in mesh), "messages"),
            ),
            check(
                "asking one at random: with twice the nodes, each has hardly more",
                (_growth(*swim), "<=", 1.3, "times as many"),
                of=(sum(load.messages for load in swim), "messages"),
            ),
            check(
                "asking one at random: a lost machine is known to all others",
                (knew, "==", MANY - 1, "nodes hold it dead"),
                of=(MANY - 1, "others"),
            ),
        ),
    )


def _growth(few: ProbeLoad, many: ProbeLoad) -> float:
    return round(many.each / few.each, 2) if few.messages else 0.0


def _load_figures(few: ProbeLoad, many: ProbeLoad) -> tuple[Figure, ...]:
    return (
        Figure(
            f"each of {FEW} nodes",
            round(few.each, 1),
            "messages a second",
            code="small-cluster-rate",
        ),
        Figure(
            f"each of {MANY} nodes",
            round(many.each, 1),
            "messages a second",
            code="large-cluster-rate",
        ),
        Figure("twice the nodes", _growth(few, many), "times as many", code="growth"),
        Figure(
            f"all {MANY} together",
            round(many.pings * SECOND / COUNTED_US),
            "pings a second",
            code="total-pings",
        ),
    )


def _count(run: PairRun, way: Way, nodes: int) -> tuple[PairCluster, ProbeLoad]:
    cluster = PairCluster(run, way, nodes, UNASKED if way == "wrong" else QUIET)
    load = ProbeLoad(nodes)
    whom = "one at random"
    if way == "wrong":
        whom = f"all {nodes - 1} others"
        _ping_all(cluster)
    cluster.run(CALM_US)
    cluster.note(f"each pings {whom}, every {PERIOD_US / SECOND:g} s")

    def receive(_host: Host, packet: Packet) -> None:
        load.messages += 1
        load.pings += isinstance(packet.body, Ping)

    cluster.world.packet_watchers.append(receive)
    cluster.run(COUNTED_US)
    cluster.world.packet_watchers.remove(receive)
    cluster.note(f"each has {load.each:.1f} messages a second")
    return cluster, load


def _ping_all(cluster: PairCluster) -> None:
    """From now on, every node pings all others in each period."""
    world, names = cluster.world, tuple(cluster.expected)
    asked = FIRST_NUMBER

    def ping(name: str) -> None:
        nonlocal asked
        world.after(PERIOD_US, lambda: ping(name))
        for other in names:
            if other != name:
                asked += 1
                world.send_as(name, other, Ping(asked, NodeId(other)))

    for place, name in enumerate(names):
        # Spread over the period, as nodes that started at different moments are.
        world.after(PERIOD_US * place // len(names), lambda name=name: ping(name))


def _unplug_last(cluster: PairCluster) -> int:
    """The power of the last machine fails; how many of the others come to know."""
    beliefs = ObservedBeliefs(cluster.world)
    lost = NodeId(cluster.expected[-1])
    cluster.kill(lost, silent=True)
    cluster.note(f"the machine of {lost} loses its power")
    others = len(cluster.expected)
    took = cluster.wait(lambda: len(beliefs.dead_at(lost)) >= others, FOUND_WITHIN_US, "all know")
    cluster.note(f"all {others} others know, after {took / SECOND:.1f} s")
    return len(beliefs.dead_at(lost))


ASKING_ALL: Final = Pair(
    "asking-all",
    17,
    "Don't let everybody ping everybody.",
    "Do ping one at random, and let the news ride along.",
    play_asking_all,
)
