"""Do/don't pairs about failure detection: suspicion, indirect probes, crash detection and probe
load.
"""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, Config
from cluster.effects import Persist, PutRecord
from cluster.experiments.pair_cluster import NODES, QUIET, ObservedBeliefs, PairCluster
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
from cluster.sim.simulator import Host

# --- pair 1: a process is paused for two seconds, with and without a suspicion period -------------
#
# In the wrong variant, a node that doesn't respond within one probe period (300 ms) is marked as
# dead and removed from the ring. In the right variant, which is the demo's configuration, a suspect
# has a few seconds to refute the suspicion with a higher incarnation, and keeps its partitions.
#
# Both variants use indirect probes, which don't help because a paused process responds to no node.
# A replica counts as moved when it is written to a disk that didn't have it before.

STOPPED: Final = NodeId("n3")
KEYS: Final = 1_000
PAUSE_US: Final = 2 * SECOND
AFTER_US: Final = 5 * SECOND
"""Microseconds to keep observing after the pause, so that all earlier suspicions have ended."""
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
"""Configuration in which one missed probe marks a node as dead and removes it from the ring."""


class PauseResult(Struct):
    suspected_by: int
    dead_at: int
    """Number of nodes that marked the paused node as dead."""
    dead_after_us: int
    """Microseconds from the pause until a node first marked it as dead, or 0 if no node did."""
    incarnations: int
    """Increase in the paused node's incarnation number."""
    ring_changes: int
    moved: int
    """Number of replicas written to disks that didn't store the key before."""
    copies: int
    """Total number of replicas before the pause."""


def run_missed_heartbeat(run: PairRun) -> PairOutcome:
    """Run an experiment in which a node pauses for two seconds. It compares two failure detectors:
    one uses a plain timeout, and the other first marks the node as suspect.
    """
    timeout = _measure_pause(PairCluster(run, "wrong", NODES, HEARTBEAT), run.seed)
    suspicion = _measure_pause(PairCluster(run, "right", NODES), run.seed)
    others = (NODES - 1, "other nodes")
    return PairOutcome(
        wrong=(
            *_pause_figures(timeout),
            Figure(
                "time until it is first declared dead",
                in_seconds(timeout.dead_after_us),
                "s",
                code="false-death-time",
            ),
        ),
        right=_pause_figures(suspicion),
        claims=(
            check(
                "timeout only: the paused node is declared dead",
                (timeout.dead_at, ">=", 1, "nodes declare it dead"),
                of=others,
            ),
            check(
                "timeout only: its replicas are moved unnecessarily",
                (timeout.moved, ">", 0, "replicas moved"),
                of=(timeout.copies, "replicas"),
            ),
            check(
                "with suspicion: the paused node is suspected",
                (suspicion.suspected_by, ">=", 1, "nodes suspect it"),
                of=others,
            ),
            check(
                "with suspicion: no node declares the paused node dead",
                (suspicion.dead_at, "==", 0, "nodes declare it dead"),
                of=others,
            ),
            check(
                "with suspicion: the node refutes by incrementing its incarnation",
                (suspicion.incarnations, "==", 1, "increment"),
                of=(suspicion.suspected_by, "nodes suspected it"),
            ),
            check(
                "with suspicion: no replica moves",
                (suspicion.moved, "==", 0, "replicas moved"),
                of=(suspicion.copies, "replicas"),
            ),
        ),
    )


def _pause_figures(result: PauseResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "nodes that declare the paused node dead",
            result.dead_at,
            "nodes",
            code="false-deaths",
        ),
        Figure("replicas moved", result.moved, f"of {result.copies:,}", code="replicas-moved"),
        Figure(
            "nodes that suspect the paused node",
            result.suspected_by,
            "nodes",
            code="suspecting-nodes",
        ),
        Figure(
            "ring changes on all nodes",
            result.ring_changes,
            "times",
            code="ring-changes",
        ),
    )


def _measure_pause(cluster: PairCluster, seed: int) -> PauseResult:
    world = cluster.world
    keys = [b"k%d" % number for number in range(KEYS)]
    cluster.write((f"n{i % NODES + 1}", PutRequest(key, b"v")) for i, key in enumerate(keys))
    probe_period_us = world.config.membership.probe_period_us
    cluster.run(SECOND + Random(f"{seed}/pause").randrange(probe_period_us))
    disks = {
        host.name: {key for _, key in host.disk.record_keys()} for host in world.hosts.values()
    }
    copies, moved = sum(map(len, disks.values())), 0
    cluster.note(f"{KEYS:,} keys are stored as {copies:,} replicas")

    def write(host: Host, persist: Persist) -> None:
        nonlocal moved
        for disk_write in persist.writes:
            if isinstance(disk_write, PutRecord) and disk_write.key not in disks[host.name]:
                disks[host.name].add(disk_write.key)
                moved += 1

    world.persist_watchers.append(write)
    beliefs = ObservedBeliefs(world)
    before = cluster.node(STOPPED).members.own.incarnation
    stopped_at = world.now
    world.pause(STOPPED)
    cluster.note(f"{STOPPED} is paused")
    cluster.run(PAUSE_US)
    if dead := beliefs.dead_at(STOPPED):
        cluster.note(f"{len(dead)} of {NODES - 1} nodes have declared {STOPPED} dead")
    else:
        suspects = beliefs.suspected_by(STOPPED)
        cluster.note(
            f"{suspects} of {NODES - 1} nodes suspect {STOPPED}; no node has declared it dead"
        )
    world.resume(STOPPED)
    cluster.note(f"{STOPPED} resumes after {PAUSE_US / SECOND:g} s")
    cluster.run(AFTER_US)
    cluster.settle()
    cluster.note(f"all nodes see {STOPPED} as alive; {moved} replicas have moved")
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
    "Don't declare a node dead after one missed heartbeat.",
    "Do mark it as suspect, and give it time to refute.",
    run_missed_heartbeat,
)


# --- pair 2: a broken link between n1 and n2, with and without indirect probes --------------------
#
# The wrong variant uses only direct probes, and marks a node as dead after one missed probe. An
# intermediate variant adds a suspicion period, so the suspect refutes repeatedly while the link
# stays broken. The right variant asks three other nodes to probe the target (SWIM's ping-req), and
# raises no suspicion at all.
#
# Acks are counted on arrival. An ack is direct if the target itself sent it, and indirect
# otherwise.

ENDS: Final = (NodeId("n1"), NodeId("n2"))
"""The two nodes whose link is broken."""
LASTING_US: Final = 20 * SECOND
ASKING: Final = QUIET.membership
ALONE: Final = replace(ASKING, indirect_probes=0)
AT_ONCE: Final = replace(
    ALONE, suspicion="fixed", suspicion_min_us=0, suspicion_max_us=0, crash_suspicion_us=0
)


class BrokenLinkResult(Struct):
    """Counts of the probes and suspicions while a link was broken."""

    missed: int = 0
    """Number of direct pings over the broken link that got no response."""
    direct: int = 0
    indirect: int = 0
    """Number of acks from one end of the link that reached the other end through a third node."""
    accused: int = 0
    """Number of suspicions that any node raised."""
    dead_at: int = 0
    """Number of (observer, subject) pairs in which an end of the link was marked as dead."""
    refuted: int = 0
    """Total increase in the incarnation numbers of the two ends."""


def run_own_link(run: PairRun) -> PairOutcome:
    """Run an experiment in which the link between two healthy nodes is broken. It compares pinging
    only directly with also pinging through other nodes. The direct case runs both with and without
    a suspicion period.
    """
    direct = _break_link(PairCluster(run, "wrong", NODES, replace(QUIET, membership=AT_ONCE)))
    with_suspicion = _break_link(PairCluster(run, "wrong", NODES, replace(QUIET, membership=ALONE)))
    indirect = _break_link(PairCluster(run, "right", NODES))
    possible_deaths = (2 * (NODES - 1), "observer-node pairs")
    missed = (indirect.missed, "pings missed")
    return PairOutcome(
        wrong=(
            *_link_figures(direct),
            Figure(
                "suspicions with a refutation period",
                with_suspicion.accused,
                "suspicions",
                code="direct-only-suspicions",
            ),
            Figure(
                "refutations with a refutation period",
                with_suspicion.refuted,
                "times",
                code="direct-only-refutations",
            ),
        ),
        right=_link_figures(indirect),
        claims=(
            check(
                "direct probes: a healthy node is declared dead",
                (direct.dead_at, ">=", 1, "false positives"),
                of=possible_deaths,
            ),
            check(
                "direct probes with suspicion: healthy nodes must refute repeatedly",
                (with_suspicion.refuted, ">=", 2, "refutations"),
                of=(with_suspicion.accused, "suspicions"),
            ),
            check(
                "indirect probes: no ack crosses the broken link",
                (indirect.direct, "==", 0, "direct acks"),
                of=missed,
            ),
            check(
                "indirect probes: other nodes relay the acks",
                (indirect.indirect, ">", 0, "indirect acks"),
                of=missed,
            ),
            check(
                "indirect probes: no node is suspected",
                (indirect.accused, "==", 0, "suspicions"),
                of=missed,
            ),
            check(
                "indirect probes: no node declares n1 or n2 dead",
                (indirect.dead_at, "==", 0, "false positives"),
                of=possible_deaths,
            ),
        ),
    )


def _link_figures(result: BrokenLinkResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "healthy nodes marked as dead, per observer",
            result.dead_at,
            "false positives",
            code="false-deaths",
        ),
        Figure(
            "suspicions of healthy nodes", result.accused, "suspicions", code="false-suspicions"
        ),
        Figure("pings over the broken link", result.missed, "pings", code="missed-pings"),
        Figure("acks over the broken link", result.direct, "acks", code="direct-acks"),
        Figure("acks relayed by other nodes", result.indirect, "acks", code="indirect-acks"),
    )


def _break_link(cluster: PairCluster) -> BrokenLinkResult:
    result = BrokenLinkResult()
    cluster.run(SECOND)
    beliefs = ObservedBeliefs(cluster.world)

    def on_fact(fact: Fact) -> None:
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

    cluster.world.watchers.append(on_fact)
    cluster.world.packet_watchers.append(receive)
    before = _incarnations(cluster)
    first, second = ENDS
    cluster.world.network.cut(first, second)
    membership = cluster.world.config.membership
    helpers = membership.indirect_probes
    probe_description = f"{helpers} indirect probes" if helpers else "direct probes only"
    suspicion_s = membership.suspicion_min_us / SECOND
    grace = f"{suspicion_s:g} s to refute" if suspicion_s else "no suspicion period"
    cluster.note(f"the link between {first} and {second} is cut; {probe_description}, {grace}")
    cluster.run(LASTING_US)
    result.accused = beliefs.accused
    result.dead_at = sum(len(beliefs.dead_at(end)) for end in ENDS)
    result.refuted = _incarnations(cluster) - before
    cluster.note(
        f"after {LASTING_US / SECOND:g} s: {result.accused} suspicions, "
        f"{result.refuted} refutations, {result.dead_at} false positives"
    )
    return result


def _incarnations(cluster: PairCluster) -> int:
    return sum(cluster.node(end).members.own.incarnation for end in ENDS)


OWN_LINK: Final = Pair(
    "own-link",
    2,
    "Don't rely on direct probes alone.",
    "Do probe indirectly through other nodes.",
    run_own_link,
)


# --- pair 3: the detection times of four kinds of failure -----------------------------------------
#
# When a process is killed, its kernel closes its connections and refuses new ones, which is
# evidence of a crash. A paused process, a partitioned node and a machine without power all just
# stop responding, and cannot be distinguished from outside.
#
# The wrong variant uses one timeout for all four, by making `crash_suspicion_us` as long as a
# normal suspicion. The right variant uses a shorter suspicion after a refused connection. It still
# waits briefly, because the process may have restarted.
#
# Times are measured from the fault until the first and the last survivor marks n3 as dead. For one
# seed, every fault is injected at the same random point in a probe period.

SILENT: Final = NodeId("n3")
KILL: Final = "killed"
SILENCES: Final[dict[str, str]] = {
    KILL: f"{SILENT} is killed (kill -9)",
    "stopped": f"{SILENT} is paused (SIGSTOP)",
    "cut off": f"{SILENT} is partitioned from all other nodes",
    "unplugged": f"the host of {SILENT} loses power",
}
SILENCE_CODES: Final = dict(zip(SILENCES, ("kill", "pause", "cut", "power-loss"), strict=True))
"""The stable code for each key of `SILENCES`."""
_FAILURE_LABELS: Final = dict(
    zip(SILENCES, ("a crash", "a pause", "a partition", "a power loss"), strict=True)
)
CRASH_DETECTION_US: Final = 3 * SECOND // 2
"""Deadline in microseconds for all nodes to detect a killed process.

It covers one probe period (0.3 s), the suspicion after a refused connection (up to 0.6 s), one
gossip round, and one more probe as a margin.
"""
UNRESPONSIVE_DETECTION_US: Final = 5 * SECOND
"""Deadline in microseconds for all nodes to detect an unresponsive process. It covers one round of
probes and a confirmed suspicion.
"""
KNOWN_WITHIN_US: Final = 30 * SECOND
UNIFORM_TIMEOUT: Final = replace(
    QUIET,
    membership=replace(
        QUIET.membership,
        crash_suspicion_us=QUIET.membership.suspicion_min_us,
        crash_confirmed_us=0,
    ),
)
ERLANG: Final = Quoted(
    "Erlang's default for an unresponsive node",
    "45 to 75 s",
    "Erlang's net_ticktime 60 s, net_tickintensity 4; a closed socket is detected immediately",
)


class DetectionTime(Struct):
    """The time that it took to detect a node's failure, in microseconds. It is measured for both
    the first and the last node that marked the failed node as dead.
    """

    first_us: int
    last_us: int


def run_death_alike(run: PairRun) -> PairOutcome:
    """Measure how quickly the cluster detects four kinds of node failure. The first run uses the
    same timeout for every kind. The second run detects crashed processes sooner.
    """
    uniform = _detect_all(run, "wrong", UNIFORM_TIMEOUT)
    adaptive = _detect_all(run, "right", QUIET)
    silent = [time for kind, time in adaptive.items() if kind != KILL]
    suspicion_s = in_seconds(QUIET.membership.suspicion_min_us)
    survivors = (NODES - 1, "survivors")
    verdicts = ((NODES - 1) * len(silent), "detections")
    return PairOutcome(
        wrong=_detection_figures(uniform),
        right=_detection_figures(adaptive),
        claims=(
            check(
                "one timeout: detecting a crash takes the full suspicion period",
                (in_seconds(uniform[KILL].first_us), ">=", suspicion_s, "s to the first detection"),
                of=survivors,
            ),
            check(
                "refused connection: all nodes detect a crash quickly",
                (
                    in_seconds(adaptive[KILL].last_us),
                    "<=",
                    in_seconds(CRASH_DETECTION_US),
                    "s to the last detection",
                ),
                of=survivors,
            ),
            check(
                "pause, partition, power loss: the full suspicion period applies",
                (
                    in_seconds(min(time.first_us for time in silent)),
                    ">=",
                    suspicion_s,
                    "s to the first detection",
                ),
                of=verdicts,
            ),
            check(
                "pause, partition, power loss: detection takes equally long",
                (
                    _spread_us(silent) // MS,
                    "<=",
                    QUIET.membership.gossip_period_us // MS,
                    "ms difference",
                ),
                of=verdicts,
            ),
            check(
                "pause, partition, power loss: all nodes detect the failure",
                (
                    in_seconds(max(time.last_us for time in silent)),
                    "<=",
                    in_seconds(UNRESPONSIVE_DETECTION_US),
                    "s to the last detection",
                ),
                of=verdicts,
            ),
        ),
        quoted=(ERLANG,),
    )


def _spread_us(times: list[DetectionTime]) -> int:
    """Return the largest difference in detection time between the given kinds of failure."""
    firsts, lasts = [time.first_us for time in times], [time.last_us for time in times]
    return max(max(firsts) - min(firsts), max(lasts) - min(lasts))


def _detection_figures(times: dict[str, DetectionTime]) -> tuple[Figure, ...]:
    return tuple(
        Figure(
            f"time to detect {_FAILURE_LABELS[kind]}",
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
        fault_at = cluster.world.now
        cluster.expected.remove(SILENT)
        _inject_failure(kind, cluster)
        cluster.note(text)
        cluster.wait(
            lambda b=beliefs: len(b.dead_at(SILENT)) >= NODES - 1,
            KNOWN_WITHIN_US,
            f"all other nodes mark {SILENT} as dead",
        )
        detected_at = beliefs.dead_at(SILENT)
        time = times[kind] = DetectionTime(min(detected_at) - fault_at, max(detected_at) - fault_at)
        cluster.note(
            f"the first node marks {SILENT} as dead after {in_seconds(time.first_us):g} s, "
            f"the last after {in_seconds(time.last_us):g} s"
        )
    return times


def _inject_failure(kind: str, cluster: PairCluster) -> None:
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
    "Don't use one timeout for every kind of failure.",
    "Do use a shorter timeout after a refused connection.",
    run_death_alike,
)


# --- pair 17: the load of failure detection per node, with 8 and with 16 nodes --------------------
#
# In the wrong variant, every node pings every other node in each period, so each new member adds a
# ping and an ack to every node's load. In the right variant, SWIM, each node pings one member per
# period, so its load doesn't depend on the cluster size.
#
# Both variants also gossip, exchange membership views and run anti-entropy, and all messages are
# counted on arrival. At the end, one machine loses power, to show that one ping per period still
# detects a failure.

FEW: Final = 8
MANY: Final = 16
COUNTED_US: Final = 30 * SECOND
CALM_US: Final = 5 * SECOND
"""Microseconds to wait before counting, so that gossip and anti-entropy from startup have finished.
"""
FOUND_WITHIN_US: Final = 30 * SECOND
"""Timeout in microseconds for detecting the final failure, which is far longer than it normally
takes.
"""
PERIOD_US: Final = QUIET.membership.probe_period_us
NEVER_US: Final = 100_000 * SECOND
NO_PROBES: Final = replace(
    QUIET, membership=replace(QUIET.membership, probe_period_us=NEVER_US, health_max=0)
)
"""Configuration that disables the nodes' own probes, because the all-to-all pings replace them."""
FIRST_NUMBER: Final = 1_000_000
"""Initial sequence number of the all-to-all pings, chosen not to collide with a node's own numbers.
"""


class ProbeLoad(Struct):
    """Numbers of messages and pings that all nodes received during the measurement."""

    nodes: int
    messages: int = 0
    pings: int = 0

    @property
    def each(self) -> float:
        """Average number of messages that one node received per second."""
        return self.messages * SECOND / COUNTED_US / self.nodes


def run_asking_all(run: PairRun) -> PairOutcome:
    """Compare the network load of two failure detectors, in clusters of 8 and 16 nodes. In the
    first, every node pings all others in each period. In the second (SWIM), every node pings only
    one.
    """
    mesh = [_measure_load(run, "wrong", nodes)[1] for nodes in (FEW, MANY)]
    few = _measure_load(run, "right", FEW)[1]
    cluster, many = _measure_load(run, "right", MANY)
    swim = [few, many]
    detected_by = _unplug_last(cluster)
    return PairOutcome(
        wrong=_load_figures(*mesh),
        right=_load_figures(*swim),
        claims=(
            check(
                "all-to-all: doubling the cluster doubles the load per node",
                (_growth(*mesh), ">=", 2, "times as many"),
                of=(sum(load.messages for load in mesh), "messages"),
            ),
            check(
                "SWIM: doubling the cluster barely changes the load per node",
                (_growth(*swim), "<=", 1.3, "times as many"),
                of=(sum(load.messages for load in swim), "messages"),
            ),
            check(
                "SWIM: all other nodes detect a host that loses power",
                (detected_by, "==", MANY - 1, "nodes mark it as dead"),
                of=(MANY - 1, "other nodes"),
            ),
        ),
    )


def _growth(few: ProbeLoad, many: ProbeLoad) -> float:
    return round(many.each / few.each, 2) if few.messages else 0.0


def _load_figures(few: ProbeLoad, many: ProbeLoad) -> tuple[Figure, ...]:
    return (
        Figure(
            f"load per node with {FEW} nodes",
            round(few.each, 1),
            "messages/s",
            code="small-cluster-rate",
        ),
        Figure(
            f"load per node with {MANY} nodes",
            round(many.each, 1),
            "messages/s",
            code="large-cluster-rate",
        ),
        Figure("growth in load per node", _growth(few, many), "times as many", code="growth"),
        Figure(
            f"total pings with {MANY} nodes",
            round(many.pings * SECOND / COUNTED_US),
            "pings/s",
            code="total-pings",
        ),
    )


def _measure_load(run: PairRun, way: Way, nodes: int) -> tuple[PairCluster, ProbeLoad]:
    cluster = PairCluster(run, way, nodes, NO_PROBES if way == "wrong" else QUIET)
    load = ProbeLoad(nodes)
    targets = "one random member"
    if way == "wrong":
        targets = f"all {nodes - 1} other nodes"
        _ping_all(cluster)
    cluster.run(CALM_US)
    cluster.note(f"each node pings {targets} every {PERIOD_US / SECOND:g} s")

    def receive(_host: Host, packet: Packet) -> None:
        load.messages += 1
        load.pings += isinstance(packet.body, Ping)

    cluster.world.packet_watchers.append(receive)
    cluster.run(COUNTED_US)
    cluster.world.packet_watchers.remove(receive)
    cluster.note(f"each node receives {load.each:.1f} messages/s")
    return cluster, load


def _ping_all(cluster: PairCluster) -> None:
    """Make every node ping all other nodes once per probe period."""
    world, names = cluster.world, tuple(cluster.expected)
    ping_number = FIRST_NUMBER

    def ping(name: str) -> None:
        nonlocal ping_number
        world.after(PERIOD_US, lambda: ping(name))
        for other in names:
            if other != name:
                ping_number += 1
                world.send_as(name, other, Ping(ping_number, NodeId(other)))

    for index, name in enumerate(names):
        # Stagger the pings over the period, as if the nodes had started at different times.
        world.after(PERIOD_US * index // len(names), lambda name=name: ping(name))


def _unplug_last(cluster: PairCluster) -> int:
    """Cut the power of the last node, and return the number of nodes that detect the failure."""
    beliefs = ObservedBeliefs(cluster.world)
    lost = NodeId(cluster.expected[-1])
    cluster.kill(lost, silent=True)
    cluster.note(f"the host of {lost} loses power")
    others = len(cluster.expected)
    elapsed_us = cluster.wait(
        lambda: len(beliefs.dead_at(lost)) >= others,
        FOUND_WITHIN_US,
        "all nodes detect the failure",
    )
    cluster.note(f"all {others} other nodes detect the failure within {elapsed_us / SECOND:.1f} s")
    return len(beliefs.dead_at(lost))


ASKING_ALL: Final = Pair(
    "asking-all",
    17,
    "Don't make every node ping every other node.",
    "Do ping one random node, and piggyback the gossip.",
    run_asking_all,
)
