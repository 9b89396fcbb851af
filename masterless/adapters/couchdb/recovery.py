"""The stages in which a CouchDB cluster recovers from the loss of a node. This module does no I/O.

CouchDB stores no hints and moves no shards. Its only automatic stages are reconnecting to a node, and
internal replication to the copies that the shard maps assign to that node.

An operator puts a node into service when its catch-up is done, so "done" needs proof. Every copy on
the node must be compared with all other copies of its range, after the last event that could have
made the node miss writes. While one of those other copies can't be read, the catch-up waits.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import counted, joined
from cluster.values.members import NodeId
from cluster.values.observer.observed import RecoveryStage, StageState
from masterless.adapters.couchdb.cluster_state import ClusterState
from masterless.adapters.couchdb.copies import ReplicaTracker, Shard
from masterless.adapters.couchdb.phrases import first_few_databases
from masterless.adapters.couchdb.shard_maps import ShardMaps, find_added_owners

START: Final = "Start the node"
RESUME: Final = "Resume the node"
RECONNECT: Final = "Reconnect"
MOVE_SHARDS: Final = "Fix shard maps"
CATCH_UP: Final = "Copies catch up"
STALL_US: Final = 30_000_000
"""Time without progress after which a catch-up with lagging copies counts as stalled."""


class CatchUpProgress(NamedTuple):
    """The progress of one responding node whose copies might lack writes."""

    node: NodeId
    total: int
    """Number of copies on the node."""
    remaining: int
    """Number of copies that aren't known to have caught up."""
    documents: int
    """Number of documents that those copies lacked when they were last read."""
    databases: tuple[str, ...]
    """The first few databases of those copies. If some copies are behind, only their databases."""
    blockers: tuple[NodeId, ...]
    """The nodes that must be readable and connected before the copies can be compared."""
    in_maintenance: bool
    is_behind: bool
    """Whether a copy has been behind for longer than normal replication takes."""
    is_stalled: bool = False
    unevenly_split: tuple[str, ...] = ()
    """The first few databases whose copies can't be verified, because their ranges differ."""
    frozen: tuple[Shard, ...] = ()
    """The copies in service that don't store new writes."""

    @property
    def is_done(self) -> bool:
        return not (self.remaining or self.blockers or self.unevenly_split)

    @property
    def may_lack_documents(self) -> bool:
        """Whether the copies are known to be behind, or are out of service and unverified."""
        return self.is_behind or (self.in_maintenance and not self.is_done)


class RecoveryMonitor:
    """A monitor that follows each node that might have missed writes, until its copies have caught
    up.
    """

    def __init__(self, copies: ReplicaTracker) -> None:
        self._copies = copies
        self._unverified: set[NodeId] = set()
        """The members that might have missed writes, and whose verification hasn't started."""
        self._started_at: dict[NodeId, int] = {}
        self._maps: ShardMaps | None = None
        self._progress: dict[NodeId, tuple[tuple[int, int], int]] = {}
        """The remaining copies and documents of each node, and the time of their last change."""

    def start_catch_up_checks(self, state: ClusterState, now: TimeUs) -> None:
        """Start verifying the copies of the nodes that need it, and stop where it isn't possible."""
        verifications = self._copies.verifications
        self._unverified |= self._nodes_needing_catch_up(state)
        lagging = {lag.node for lag in self._copies.lags}
        self._unverified |= lagging.union(state.in_maintenance).difference(verifications)
        self._unverified &= state.members
        for name in (*self._unverified, *verifications):
            if name not in state.replies or _nodes_blocking_catch_up_check(state, name):
                verifications.pop(name, None)
                self._unverified |= {name} & state.members
            elif name in self._unverified and state.maps.complete:
                self._unverified.remove(name)
                self._copies.start_catch_up_check(name, state.maps, now)

    def _nodes_needing_catch_up(self, state: ClusterState) -> set[NodeId]:
        """Return the members that are absent, have restarted, or were assigned new copies."""
        names = {name for name in state.members if _stage_for_absent_node(state, name)}
        started_at = {name: reply.started_at for name, reply in state.replies.items()}
        names |= {name for name, at in started_at.items() if self._started_at.get(name, at) != at}
        self._started_at = {n: at for n, at in self._started_at.items() if n in state.members}
        self._started_at |= started_at
        if state.maps.complete and state.maps is not self._maps:
            names |= find_added_owners(self._maps or state.maps, state.maps)
            uneven = (self._maps or state.maps).unevenly_split_dbs
            names |= uneven.keys() - state.maps.unevenly_split_dbs.keys()
            self._maps = state.maps
        return names

    def measure_catch_ups(self, state: ClusterState, now: TimeUs) -> list[CatchUpProgress]:
        """Return the progress of each responding node that is catching up.

        A finished catch-up is returned once, or for as long as the node is in maintenance mode.
        """
        verifications, lags = self._copies.verifications, self._copies.lags
        catch_ups: list[CatchUpProgress] = []
        progress: dict[NodeId, tuple[tuple[int, int], int]] = {}
        for name in sort_nodes(state.replies.keys() & {*self._unverified, *verifications}):
            total = state.maps.copy_counts.get(name, 0)
            behind = {lag.shard: lag.documents for lag in lags if lag.node == name}
            pending = behind
            if name in verifications and name in state.in_maintenance:
                # These copies always trail while clients write, so only the verification counts.
                pending = verifications[name].pending
                behind = {shard: count for shard, count in behind.items() if shard in pending}
            elif name in verifications:
                pending = verifications[name].pending | behind
            amounts = len(pending) if name in verifications else total, sum(pending.values())
            before, since = self._progress.get(name, (amounts, now))
            progress[name] = amounts, since if before == amounts else now
            frozen: tuple[Shard, ...] = ()
            if name not in state.in_maintenance and not state.disconnected_peers(name):
                frozen = tuple(lag.shard for lag in lags if lag.node == name and lag.is_frozen)
            is_overdue = bool(behind) and now - progress[name][1] >= STALL_US
            catch_up = CatchUpProgress(
                name, total, *amounts, first_few_databases(s.database for s in behind or pending),
                _nodes_blocking_catch_up_check(state, name), name in state.in_maintenance, bool(behind),
                is_stalled=is_overdue or bool(frozen), frozen=frozen,
                unevenly_split=first_few_databases(state.maps.unevenly_split_dbs.get(name, ())),
            )  # fmt: skip
            if catch_up.is_done and not catch_up.in_maintenance:
                verifications.pop(name, None)
            catch_ups.append(catch_up)
        self._progress = {c.node: progress[c.node] for c in catch_ups if not c.blockers}
        return catch_ups

    def recovery_stages(
        self, state: ClusterState, catch_ups: Sequence[CatchUpProgress]
    ) -> Iterator[RecoveryStage]:
        """Yield the current stages. They describe the state, and leave the advice to the findings."""
        counts, by_node = state.maps.copy_counts, {each.node: each for each in catch_ups}
        for name in state.removed_owners:
            detail = f"The shard maps still name {name}. CouchDB never moves its copies."
            yield RecoveryStage(name, MOVE_SHARDS, "manual", detail, 0, counts[name], "copies")
        for name in sort_nodes({*self._unverified, *by_node}):
            if absence := _stage_for_absent_node(state, name):
                yield absence
            elif name in state.replies and state.are_all_peers_down(name):
                detail = f"No other member is running for {name} to connect to."
                yield RecoveryStage(name, RECONNECT, "waiting", detail)
            if name in by_node and name in counts and not absence:
                yield _catch_up_stage(by_node[name])
            elif name in counts:
                detail = f"Internal replication updates the copies on {name} when it is reachable."
                yield _replication_stage(name, "waiting", detail, 0, counts[name])


def _nodes_blocking_catch_up_check(state: ClusterState, name: NodeId) -> tuple[NodeId, ...]:
    """Return the nodes whose absence makes it impossible to verify the copies on `name`.

    Any node that shares a range with `name` can hold writes that no other node has. A removed owner
    always counts, because `name` might still be assigned its ranges.
    """
    if name not in state.maps.copy_counts:
        return ()
    usable = state.replies.keys() & state.replies[name].membership.all_nodes
    return sort_nodes(
        (state.maps.nodes_sharing_ranges_with([name]) - usable).union(state.removed_owners)
    )


def _stage_for_absent_node(state: ClusterState, name: NodeId) -> RecoveryStage | None:
    if name in state.hung or name in state.down:
        detail = f"CouchDB doesn't rebuild the copies of {name} on other nodes."
        return RecoveryStage(name, RESUME if name in state.hung else START, "manual", detail)
    if name not in state.replies:
        return None
    # A node on the larger side of a split has not failed, although it also lacks peers.
    missing = len(state.disconnected_peers(name))
    if missing and 2 * missing >= len(state.members & state.connected):
        if state.replies[name].version.startswith(("3.0.", "3.1.", "3.2.")):
            detail = f"Before version 3.3, CouchDB doesn't try to reconnect to {name}."
            return RecoveryStage(name, RECONNECT, "manual", detail)
        detail = f"By default, CouchDB tries to reconnect to {name} every 37 seconds."
        return RecoveryStage(name, RECONNECT, "running", detail)
    return None


def _catch_up_stage(catch_up: CatchUpProgress) -> RecoveryStage:
    name, total = catch_up.node, catch_up.total
    if catch_up.blockers:
        detail = f"The copies on {name} can't be verified without {joined(catch_up.blockers)}."
        return _replication_stage(name, "waiting", detail, 0, total)
    if catch_up.unevenly_split and not catch_up.remaining:
        detail = f"The copies on {name} can't be verified until all copies have the same ranges."
        return _replication_stage(name, "waiting", detail, 0, total)
    if catch_up.is_done:
        detail = f"Every copy on {name} has the writes that it missed."
        return _replication_stage(name, "done", detail, total, total)
    detail = f"The copies on {name} are being compared with the other copies."
    if catch_up.documents:
        detail = f"The copies on {name} still lack {counted(catch_up.documents, 'document')}."
    done = max(0, total - catch_up.remaining)
    return _replication_stage(name, "running", detail, done, total)


def _replication_stage(
    name: NodeId, state: StageState, detail: str, done_copies: int, total_copies: int
) -> RecoveryStage:
    return RecoveryStage(
        name, CATCH_UP, state, detail, done_copies, total_copies, "copies", after_return=True
    )
