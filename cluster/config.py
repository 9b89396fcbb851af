"""Every bound, period and default of a node, with its unit and what raising it costs.

One small frozen class per machine, passed in whole. Nothing below the command reads the
environment. Times are whole microseconds (`_us`), sizes are bytes, unless the name says otherwise.
Field names are a format: programs give them, and the cluster file of a data directory holds some. New ones
go to the end.

Two profiles: `DEMO` is quick enough for a stage; `LAN` follows memberlist's DefaultLANConfig
(hashicorp/memberlist, config.go) where it has the same parameter.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

MS: Final = 1_000
SECOND: Final = 1_000_000
ProfileName = Literal["demo", "lan"]
ArchitectureName = Literal["single", "primary", "failover", "majority", "masterless"]
ProbeScaling = Literal["none", "interval", "both"]


class MembershipConfig(Struct, frozen=True):
    """SWIM's timing. Raising periods saves packets and delays detection.

    Each part of Lifeguard is a switch here, so that its effect can be measured.
    """

    probe_period_us: int
    """One member is probed each period."""
    probe_timeout_us: int
    """How long a direct ping may take before others are asked to try."""
    indirect_probes: int
    """How many others are asked (SWIM's k)."""
    gossip_period_us: int
    """Rumours that did not ride on a probe leave at this period."""
    gossip_fanout: int
    """To how many members each gossip round goes."""
    push_pull_period_us: int
    """Whole views are exchanged with one random member this often: the tail's bound."""
    retransmit_mult: int
    """Each rumour is sent retransmit_mult * ceil(log10(n + 1)) times."""
    suspicion_min_us: int
    """A suspect confirmed by enough others is declared dead after this, times max(1, log10 n)."""
    suspicion_max_us: int
    """A suspect that only we doubt is declared dead after this, times max(1, log10 n)."""
    suspicion_confirmations: int
    """How many other accusers bring the wait from max down to min (Lifeguard's K)."""
    crash_suspicion_us: int
    """The wait when the suspect's own kernel refused a connection: nothing listens there. So a crash is
    declared within a second, while a pause of two seconds kills nobody."""
    reconnect_period_us: int
    """How often this node looks whom to try again; also the first wait for each of them."""
    reconnect_max_us: int
    """Waits double up to this. More spares the network and is how long a heal may go unnoticed."""
    evict_after_us: int
    """A member dead this long is removed from the ring by a node that sees a majority."""
    leave_linger_us: int
    """How long a leaving node stays to spread its farewell."""
    stall_us: int
    """A timer this late means that we were paused: overdue probes are no evidence."""
    nack_after_us: int
    """A helper that heard nothing says so after this: 80 % of the probe timeout (Lifeguard)."""
    health_lag_us: int
    """Timers later than this are a sign that this node itself is slow."""
    health_max: int
    """The worst local health score; a period is then health_max + 1 times as long."""
    probe_scaling: ProbeScaling = "interval"
    """What local health makes longer (Lifeguard's LHA-Probe): memberlist the interval, the paper
    both interval and timeout."""
    nacks: bool = True
    """Helpers are asked for nacks (LHA-Probe); without, each failed probe speaks against us."""
    suspicion: Literal["fixed", "dynamic"] = "dynamic"
    """Whether confirmations shorten a suspicion (LHA-Suspicion); fixed is always the minimum."""
    buddy: bool = True
    """A ping to a suspect tells it of the suspicion (Buddy System)."""
    reconnect_tries: int = 3
    """How many of the gone are tried in one reconnect period."""
    greetings_max: int = 32
    """Remembered members that a restarted node greets itself; gossip tells the rest. Each costs a
    whole view."""
    flap_window_us: int = 60 * SECOND
    """Returns of a member within this are counted together (Serf: 60 s)."""
    crash_confirmed_us: int = 0
    """The wait after a refused connection when another member accuses the suspect too. 0: as long as without."""

    def push_pull_us(self, members: int) -> int:
        """The push/pull period in a cluster of this size.

        One more period per doubling above 32 members (memberlist, util.go pushPullScale).
        """
        others = members - 1
        if others <= 32:
            return self.push_pull_period_us
        return self.push_pull_period_us * ((others // 32).bit_length() + 1)

    def heal_bound_us(self, members: int) -> int:
        """One view is back this long after a partition of any length has healed.

        Every gone member has been tried once by everybody who misses it after the longest wait
        and the one period in which it falls due, or, if they are many, after as many periods as
        `reconnect_tries` a period need. One answered try brings two sides together; gossip does
        the rest, and whom it misses hears of it by push/pull: twice, for accusation and answer.
        Holds without loss of packets on the healed network.
        """
        periods = -(-members // self.reconnect_tries)
        tried = max(self.reconnect_max_us, periods * self.reconnect_period_us)
        return tried + self.reconnect_period_us + 2 * self.push_pull_us(members)


class RingConfig(Struct, frozen=True):
    """Placement. `partitions` must be equal on all nodes of a cluster for its whole life."""

    partitions: int = 64
    replicas: int = 3
    """N: how many owners each partition has."""
    load_slack: float = 1.06
    """No member carries more than this times the mean load; more slack moves less on a join."""
    settle_us: int = 150 * MS
    """The ring follows the members this long after their last change."""


class DataConfig(Struct, frozen=True):
    """Quorums, deadlines and limits of the key/value store."""

    read_quorum: int = 2
    write_quorum: int = 2
    speculate_after_us: int = 30 * MS
    """A read whose replicas are not all back by then, or by the p99 of the last reads if that is
    later, asks one more, once. Raising it saves messages and lets one slow replica slow reads."""
    replica_timeout_us: int = 250 * MS
    """A replica silent this long is given up: a fallback takes the write, another the read."""
    operation_timeout_us: int = 2 * SECOND
    """The client has an answer by then, if only that nobody knows."""
    operations_max: int = 4_096
    """Operations open at one coordinator; more are refused as overload."""
    key_bytes_max: int = 1_024
    value_bytes_max: int = 1_048_576
    siblings_max: int = 64
    """A key with this many unresolved siblings refuses a write that would add another."""
    context_entries_max: int = 1_024
    """Entries of a key's causal context past which a write is refused: one for each boot of each
    replica that wrote it. Well below what a message may carry, so that the contexts of several
    sides of a split still fit one together."""
    record_bytes_max: int = 3 * 1_048_576
    """The same for the bytes of all its values: five sides of a split must still fit one frame."""
    set_elements_max: int = 10_000
    """Elements of a set. Each change of a typed value rewrites it whole: its cost grows with this."""
    map_fields_max: int = 1_000
    """Fields of a map."""
    hints_max: int = 20_000
    """Hints kept per absent member; past it new hints are refused (and said). A disk that refuses to
    forget a delivered batch may put it back on top."""
    hint_window_us: int = 600 * SECOND
    """A hint older than this is given up, loudly: by then hash trees bring its target
    up to date. Longer keeps this quicker way open, and more notes on disk."""
    hint_batch: int = 64
    hint_retry_us: int = 500 * MS
    transfer_page_bytes: int = 262_144
    transfers_parallel: int = 4
    """Partitions filled at once by one new owner."""
    transfer_retry_us: int = 100 * MS
    """A transfer that must wait looks again after this, then after twice this, up to ten times."""
    transfer_timeout_us: int = 400 * MS
    """A source that leaves a page unanswered this long is given up for another (a page is up to
    `record_bytes_max`; a source that does not know the asker yet does not answer)."""
    transfer_bytes_per_s: int = 64 * 1_048_576
    """What this node fetches a second; 0 is no limit. More fills sooner and slows clients."""
    drain_max_us: int = 5 * SECOND
    """A leaving node waits this long for others to take over what it held; then it leaves anyway,
    and says so. A drain without a leave has no bound."""
    transfer_told_us: int = 500 * MS
    """A running transfer says how far it is this often."""
    witnesses_max: int = 16
    """Members asked beside the owners before a read says that a key was never written: those that stand
    in first. Clusters larger than this by the owners may miss a write that only stand-ins have taken and
    not delivered yet. Raising it makes reads of what does not exist dearer."""


class RepairConfig(Struct, frozen=True):
    """Hash trees and their comparison: how soon copies that drifted apart are equal again."""

    tree_leaves: int = 256
    """Leaves per partition, a power of two, equal on all nodes. More leaves find a difference
    among fewer keys and cost 8 bytes each, per partition held."""
    page_bytes: int = 65_536
    """Records read for one input, building or comparing. More is quicker and blocks longer."""
    build_pause_us: int = 20 * MS
    """Between two pages of a build. Longer leaves more room for clients."""
    rebuild_period_us: int = 6 * 3_600 * SECOND
    """All trees are read from the disk again this often: how long bit rot may go unnoticed."""
    exchange_period_us: int = 120 * SECOND
    """Each pair of owners compares its roots this often: how long a silent difference may last."""
    exchange_timeout_us: int = 2 * SECOND
    """A step of a comparison that is not answered in time ends it; the next one goes on."""
    leaves_per_round: int = 64
    """Leaves mended in one round (Riak: 64). More is quicker and keeps the pair busy longer."""
    partitions_per_round: int = 16
    """Partitions whose leaves travel in one round: the size of that message."""
    strays_per_round: int = 4
    """Misplaced copies (of partitions this node does not own) that one round gives to an owner."""
    keys_per_message: int = 512
    """Keys compared in one step."""
    rounds_in_a_row: int = 64
    """Rounds that follow each other at once while there is more to mend; then the period again."""
    quiet_us: int = 500 * MS
    """A leaf written to this recently is not compared: the write is on its way to the others."""
    busy_operations: int = 256
    """With more operations open here a round waits (Dynamo 6.5: background work yields)."""
    busy_rounds_max: int = 10
    """A round is put off at most this often in a row, or steady load would end all repair."""


class ReapConfig(Struct, frozen=True):
    """Tombstones: how long they stay at least, and how much is done at once to be rid of them.

    They are safe whatever these are: what nobody can bring back is agreed, not waited for.
    """

    tombstone_grace_us: int = 3_600 * SECOND
    """A deleted key keeps its tombstone this long, and a reaped one is sealed against late
    messages as long again. Longer holds more on disk and bears messages that are later still."""
    period_us: int = 10 * SECOND
    """Each node looks for tombstones, and proposes one batch, this often."""
    round_timeout_us: int = 5 * SECOND
    """A proposal that some member has not answered by then is given up."""
    batch: int = 256
    """Keys proposed at once. More is quicker, and one message to every member is larger."""
    scan_bytes: int = 65_536
    """Records read in one look: how much of the disk's time looking takes."""
    seals_max: int = 8_192
    """Reaped keys that one node remembers; past it tombstones wait. They are one blob, written whole
    with each batch confirmed: about 100 bytes a key."""


class ArchitectureConfig(Struct, frozen=True):
    """The architecture of a cluster, one of five, and the times of its masters. Equal on all nodes."""

    kind: ArchitectureName = "masterless"
    founders: tuple[str, ...] = ()
    """Whom the cluster was founded with. The first is the fixed master of `single` and `primary`;
    all of them, and nobody else, vote in `majority`. Empty only for `masterless`."""
    queue_max: int = 64
    """Requests that may wait for the one process of `primary`; more are refused. 0 is no limit:
    the lesson of pair 5, never a good idea."""
    herald_period_us: int = 100 * MS
    """A master's heartbeat."""
    failover_after_us: int = SECOND
    """A follower that has not heard a master for this long, and is the lowest live name, takes its
    place; the next lowest waits twice as long. Shorter is quicker, and more often wrong."""
    election_after_us: int = 700 * MS
    """A voter that has not heard a master for this long to twice as long stands for election; a
    master that has not heard a majority for as long gives up."""
    survey_bytes: int = 262_144
    """Records in one page when a master is copied or a majority is asked what it has."""
    survey_timeout_us: int = 500 * MS
    """A page that does not come within this is asked for again."""


class RoomsConfig(Struct, frozen=True):
    """Named processes: how many, how full, how often they may crash, how fast they move."""

    rooms_max: int = 10_000
    """Rooms that one node runs; it refuses to start more."""
    mailbox_max: int = 256
    """Messages that wait in one room: to be begun, or for the disks. More are refused, at once and
    clearly. More room hides an overload for longer and makes everybody wait."""
    message_bytes_max: int = 16_384
    state_bytes_max: int = 262_144
    """A room's state. Each answered call may write all of it W times."""
    calls_max: int = 4_096
    """Calls of clients that wait at one node for rooms anywhere; more are refused."""
    call_timeout_us: int = 5 * SECOND
    """A caller has its answer by then (`gen_server:call` waits as long), if only that nobody knows."""
    tick_us: int = 100 * MS
    """Whatever waits is looked after this often, while anything does."""
    claims_parallel: int = 32
    """Rooms that one node starts at once. More is quicker after a death, and crowds out clients."""
    claim_retry_us: int = 150 * MS
    """A start that found no quorum is tried again after this, then twice this, up to ten times."""
    moves_parallel: int = 8
    """Rooms that one node gives away at once. More ends a drain sooner; each of them is without
    service for as long as its own move takes."""
    moves_per_s: int = 200
    """Rooms that one node gives away in a second: what a join may cost the others."""
    move_timeout_us: int = 500 * MS
    """A move that is not confirmed by then is asked for again."""
    bring_us: int = 5 * SECOND
    """A node that holds a name and does not give it up is claimed over after this long: it may be
    cut off from here alone, and a token keeps it from doing harm. Shorter starts twins sooner."""
    watch_us: int = 2 * SECOND
    """A node with listeners tells a room's home this often; the room publishes for twice this long.
    Longer costs fewer messages, and a room that moved may be silent for longer."""
    doubt_us: int = SECOND
    """A node that did not run for this long asks whether its rooms are still its own."""
    restarts_max: int = 3
    """A supervisor bears so many restarts within `restarts_window_us` (Elixir's `max_restarts`)."""
    restarts_window_us: int = 5 * SECOND
    """Elixir's `max_seconds`."""
    boot_scan_bytes: int = 262_144
    """Records read in one go when a node that comes up looks which rooms it knows."""
    quarantine_crashes: int = 16
    """Crashes, in a row or within `restarts_window_us`, that quarantine a user-defined room."""
    quarantine_stalls: int = 3
    """Timeouts and worker failures that quarantine a user-defined room."""
    stalls_window_us: int = 60 * SECOND
    """A successful callback this long after a room's last timeout or worker failure resets their count."""


class SpreadConfig(Struct, frozen=True):
    """Broadcast: the tree, its batches, and how what was missed is found."""

    branches: int = 5
    """Children of a node in a topic's tree. More makes the way shorter and the inner nodes busier."""
    flush_period_us: int = 20 * MS
    """A link carries a batch at most this often. Longer saves messages, and each hop takes longer."""
    page_bytes: int = 65_536
    """About how much one message carries; a longer one blocks its link for longer."""
    queue_max: int = 16_384
    """Messages that wait for one link; what has no room is found by a digest later."""
    exchange_period_us: int = SECOND
    """What was had is compared with one other node this often: the tail's bound after a loss."""
    exchange_settle_us: int = 700 * MS
    """What came later than this is taken to be on its way still, and not sent again. Longer than a
    message takes to everybody, or links carry things twice; the longer, the later a repair."""
    exchange_gone_every: int = 4
    """Each so many comparisons one is tried with a member believed dead: it may only be cut off."""
    kept_max: int = 65_536
    """Messages kept for whoever missed them; more memory forgives longer absences."""
    kept_bytes_max: int = 64 * 1_048_576
    """The same in bytes of payload."""
    payload_bytes_max: int = 65_536
    """The longest message; longer values belong into the store."""
    topics_max: int = 1_024
    """Topics that have subscribers at one node. Publishing on others costs no more than on these."""
    trees_max: int = 4_096
    """Topics whose tree is remembered; more are computed again, some microseconds each."""
    streams_max: int = 4_096
    """Streams (publisher, publisher's boot) remembered; digests grow with them."""
    early_max: int = 16_384
    """Messages of one stream taken ahead of a gap in it; a digest names each of them until then."""
    subscribers_max: int = 10_000
    """Subscribers of one topic at one node, and those that one message may be sent to apart: each
    of these costs a message of its own, all sent at once."""
    listener_queue_max: int = 256
    """Messages that wait for one listener that is slow to read. The oldest go first, and it is told
    how many; more forgives longer pauses and holds more in memory."""
    listener_bytes_max: int = 1_048_576
    """The same in bytes of payload."""
    census_timeout_us: int = 500 * MS
    """A member that has not said by then how many subscribers it has is sent nothing apart."""
    censuses_max: int = 16
    """Messages that wait for such answers at one node; more are refused. Each holds its payload."""
    listener_patience_us: int = 2 * SECOND
    """A listener is slow once more has waited for it than the above for this long. What a node missed comes in
    one go, and whoever reads it loses nothing; until then only `kept_max` and `kept_bytes_max` bound it."""


class FlowConfig(Struct, frozen=True):
    """Pipelines: how many, how fast at most, how much waits, and how often stages tell each other."""

    flows_max: int = 16
    """Pipelines a node remembers, stopped ones too (the oldest of these make room). Each is told to
    another node every `tell_period_us`."""
    stages_max: int = 8
    """Stages of one pipeline."""
    rate_max: int = 20_000
    """Arrivals a second at one producer. More than a process can number is no demonstration."""
    demand_max: int = 10_000
    """The largest `max_demand`. GenStage's default is 1,000; more keeps a distant stage busy through
    a longer silence, and makes items wait in queues for longer."""
    queue_max: int = 100_000
    """The largest `queue_max` of a stage that sheds."""
    unbounded_max: int = 200_000
    """Where this node saves itself from a queue that has no bound: what comes then is refused and
    counted. About 150 bytes an item."""
    batch_max: int = 1_000
    """Items in one message. More are fewer messages, each of which blocks its link for longer."""
    batches_early_max: int = 1_024
    """Messages of one link remembered ahead of a missing one, so that none is taken twice."""
    arrivals_max: int = 10_000
    """Items a producer takes from its source in one turn; the others wait there for the next."""
    slice_us: int = 5_000
    """Stages are looked after at most this often. Longer saves turns of the loop and messages, and
    items that could go on wait for up to as long."""
    catch_up_us: int = 50_000
    """Work that a late turn may take as done meanwhile. A process that did not run for longer did
    not work either."""
    look_period_us: int = 250_000
    """A stage repeats what it asked for this often, and looks whether its neighbours live: after so
    long a lost message is noticed. Costs a message for each stage."""
    tell_period_us: int = 1_000_000
    """All known pipelines are told to one other member this often."""
    burst_us: int = 100_000
    """A rate limit lets as many items through at once as it would in this time (at least one)."""
    latencies_max: int = 4_096
    """Waits of items kept for one measurement's percentiles; the first ones of an interval."""


class ObserveConfig(Struct, frozen=True):
    """The amount that a node says about itself."""

    pulse_period_us: int = 250 * MS
    """Exact totals, rates and depths are stated this often."""
    traced_messages_per_s: int = 60
    """Messages reported one by one; the rest are only counted (totals stay exact)."""
    traced_broadcasts_per_s: int = 4
    """Broadcasts that this node publishes whose way every node tells: one fact at each of them."""
    told_broadcasts_per_s: int = 100
    """Arrivals of all nodes' broadcasts that this node tells; more crowd other facts out."""
    log_facts_max: int = 20_000
    """Facts kept for observers that resume."""
    record_facts_max: int = 4_096
    """Facts kept for the incident record, mostly pulses: a quarter of an hour with the demo's
    pulse, an hour with the lan's. About 500 bytes each."""


class Config(Struct, frozen=True):
    """Everything one node is told before it starts."""

    membership: MembershipConfig
    ring: RingConfig = RingConfig()
    data: DataConfig = DataConfig()
    spread: SpreadConfig = SpreadConfig()
    repair: RepairConfig = RepairConfig()
    reap: ReapConfig = ReapConfig()
    rooms: RoomsConfig = RoomsConfig()
    flow: FlowConfig = FlowConfig()
    observe: ObserveConfig = ObserveConfig()
    architecture: ArchitectureConfig = ArchitectureConfig()
    profile: ProfileName = "demo"
    cluster: str = "masterless"
    """Packets of a cluster with another name are dropped and counted."""
    faults_allowed: bool = False
    """Whether this node's transport may be hurt through its window."""


DEMO: Final = Config(
    membership=MembershipConfig(
        probe_period_us=300 * MS,
        probe_timeout_us=120 * MS,
        indirect_probes=3,
        gossip_period_us=100 * MS,
        gossip_fanout=3,
        push_pull_period_us=2 * SECOND,
        retransmit_mult=4,
        suspicion_min_us=2_900 * MS,  # must outlast the pause of 2 s that the talk shows
        suspicion_max_us=3_600 * MS,
        suspicion_confirmations=2,
        crash_suspicion_us=600 * MS,
        crash_confirmed_us=250 * MS,
        reconnect_period_us=700 * MS,
        reconnect_max_us=2_800 * MS,
        evict_after_us=8 * SECOND,
        leave_linger_us=400 * MS,
        stall_us=250 * MS,
        nack_after_us=96 * MS,
        health_lag_us=100 * MS,
        health_max=3,
        flap_window_us=30 * SECOND,
    ),
    repair=RepairConfig(rebuild_period_us=60 * SECOND, exchange_period_us=2 * SECOND),
    reap=ReapConfig(tombstone_grace_us=30 * SECOND, period_us=SECOND, round_timeout_us=2 * SECOND),
)
LAN: Final = Config(
    membership=MembershipConfig(
        probe_period_us=SECOND,
        probe_timeout_us=500 * MS,
        indirect_probes=3,
        gossip_period_us=200 * MS,
        gossip_fanout=3,
        push_pull_period_us=30 * SECOND,
        retransmit_mult=4,
        suspicion_min_us=4 * SECOND,
        suspicion_max_us=24 * SECOND,
        suspicion_confirmations=2,
        crash_suspicion_us=2 * SECOND,
        reconnect_period_us=2 * SECOND,
        reconnect_max_us=4 * SECOND,
        evict_after_us=600 * SECOND,
        leave_linger_us=SECOND,
        stall_us=500 * MS,
        nack_after_us=400 * MS,
        health_lag_us=200 * MS,
        health_max=7,
    ),
    ring=RingConfig(settle_us=SECOND),
    data=DataConfig(
        hint_window_us=3 * 3_600 * SECOND,
        hint_retry_us=5 * SECOND,
        transfer_timeout_us=5 * SECOND,
        transfer_bytes_per_s=24 * 1_048_576,
        transfer_told_us=SECOND,
        drain_max_us=60 * SECOND,
    ),
    observe=ObserveConfig(pulse_period_us=SECOND),
    profile="lan",
)
PROFILES: Final[dict[ProfileName, Config]] = {"demo": DEMO, "lan": LAN}

REASSIGN_AFTER_US: Final = 500 * MS
"""`primary` gives a dead worker's partitions to others this soon, without waiting for its data to return."""


def with_architecture(config: Config) -> Config:
    """The configuration with the replicas and quorums that its architecture implies."""
    match config.architecture.kind:
        case "masterless":
            return config
        case "single" | "primary" as kind:
            membership = config.membership
            if kind == "primary":
                membership = replace(membership, evict_after_us=REASSIGN_AFTER_US)
            return replace(
                config,
                membership=membership,
                ring=replace(config.ring, replicas=1),
                data=replace(config.data, read_quorum=1, write_quorum=1),
            )
        case "failover":
            return replace(config, data=replace(config.data, read_quorum=1, write_quorum=1))
        case "majority":
            half = len(config.architecture.founders) // 2 + 1
            return replace(config, data=replace(config.data, read_quorum=half, write_quorum=half))


# --- the same for every node ---------------------------------------------------------------------

FRAME_BYTES_MAX: Final = 24 * 1_048_576
"""The longest frame a peer may send; a longer one closes the link."""
STRANGER_FRAME_BYTES_MAX: Final = 2 * 1_048_576
"""The longest frame of a stream that has not introduced itself as a peer (a client's is)."""
PACKET_BYTES_MAX: Final = 1_400
"""The longest datagram a node sends (one Ethernet frame with room to spare)."""
HLC_AHEAD_US_MAX: Final = 60 * SECOND
"""A peer's clock further ahead than this is not followed: one bad clock must not drag all."""
EPOCH_AHEAD_MS_MAX: Final = 7 * 86_400_000
"""Epochs are milliseconds since 1970 at boot: one further ahead is believed only when told twice."""
FLAPS_COUNTED_MAX: Final = 64
"""Returns of one member that are remembered at once; more cost memory and say no more."""


# --- the overlay experiment (`cluster.experiments.overlay`); nodes do not run it -----------------


# Sizes and periods of views and trees are Partisan's defaults; lengths of walks and of shuffles are those
# of the HyParView paper.


class ViewConfig(Struct, frozen=True):
    """HyParView: how many a peer is linked with, how many more it knows, how often it looks."""

    active_max: int = 6
    """Links of one peer. More survive more failures, and each costs a connection and its ticks."""
    active_min: int = 3
    """With fewer, it looks for another each `promote_period_us`."""
    passive_max: int = 30
    """Peers known in reserve. More survive a larger failure at once; costs memory only."""
    active_walk: int = 6
    """Hops of a newcomer's announcement (ARWL). Longer mixes better and costs joins messages."""
    passive_walk: int = 3
    """Hops left when it is remembered on the way (PRWL)."""
    shuffle_active: int = 3
    """Names of the active view in one shuffle (ka)."""
    shuffle_passive: int = 4
    """Of the passive view (kp). More mixes reserves sooner, in longer messages."""
    shuffle_period_us: int = 10 * SECOND
    """Reserves are mixed this often. Longer leaves more dead names in them."""
    promote_period_us: int = 5 * SECOND
    """How often a peer with too few links, or with none, tries again."""
    answer_timeout_us: int = 2 * SECOND
    """A request for a link that was not answered by then is forgotten."""
    contacts_max: int = 8
    """Peers through which it may join again when it has lost everybody."""


class TreeConfig(Struct, frozen=True):
    """Plumtree: how lazy the lazy links are, how long a gap may last, what is kept."""

    lazy_period_us: int = SECOND
    """What was had is announced on lazy links this often. Longer batches more and repairs later."""
    graft_after_us: int = 300 * MS
    """An announced message that does not come by then is asked for. Shorter than the tree is slow
    grafts links that the tree did not need."""
    graft_again_us: int = 200 * MS
    """The next announcer is asked this much later; at least a message's way there and back."""
    announced_max: int = 512
    """Messages in one announcement, and those a new neighbour is told of."""
    kept_max: int = 1_024
    """Messages kept for whoever asks; more forgives longer absences."""
    seen_max: int = 16_384
    """Messages remembered as had. One that comes after it was forgotten is taken for new."""
    missing_max: int = 1_024
    """Announced messages that are waited for; further ones are announced again by others."""
    announcers_max: int = 16
    """Announcers remembered for each of them."""


class CausalConfig(Struct, frozen=True):
    """Causal delivery: what a letter may depend on, and how many may wait."""

    after_max: int = 256
    """Letters that one letter may directly depend on, 16 bytes or so each. With more
    that are concurrent, whoever wants to write is refused."""
    waiting_max: int = 4_096
    """Letters that wait for others at one peer; more are refused, to be sent again."""
    authors_max: int = 8_192
    """Authors one peer keeps a count for; letters of further ones are refused."""
