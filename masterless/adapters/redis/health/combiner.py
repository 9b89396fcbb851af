"""Combines the replies of one poll of a Redis cluster with the state of earlier polls."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from cluster.config import TimeUs
from cluster.observe.polling.addresses import format_address
from cluster.observe.polling.grouping import merge_overlapping
from cluster.values.members import NodeId
from masterless.adapters.redis.replies import int_or_zero, map_dead_masters_to_successors
from masterless.adapters.redis.slots import (
    SILENT_OUTAGES,
    NodeReplies,
    Outage,
    PollResult,
    SlotTable,
    distinct_node_lists,
    nodes_without_address,
)

HEARD_US: Final = 1_000_000
"""A node is running if its peers still hear from it this long after it stopped responding to the
adapter.
"""


class _OutageStartTimes:
    """The times at which the cluster and its nodes began to reject all queries."""

    def __init__(self) -> None:
        self._has_served = False
        self.cluster_since = 0
        self.node_since: dict[str, int] = {}

    def update(self, answers: Sequence[NodeReplies], now: TimeUs) -> None:
        if not all(answer.is_cluster_down for answer in answers):
            self._has_served, self.cluster_since = True, 0
        elif self._has_served:
            self.cluster_since = self.cluster_since or now
        self.node_since = {
            a.id: self.node_since.get(a.id, now) for a in answers if a.is_cluster_down
        }


class ReplyCombiner:
    """Builds the input of the health checks from the replies of each poll."""

    def __init__(self) -> None:
        self._downtime = _OutageStartTimes()
        self._table: tuple[object, SlotTable] | None = None
        self._addresses: dict[str, str] = {}
        self._last_pong_us: dict[str, int] = {}
        """For each hung node, the time at which its peers had last heard from it when it hung."""
        self._absent_at: dict[str, int] = {}

    def combine(
        self,
        answers: Sequence[NodeReplies],
        names: Mapping[str, NodeId],
        former_masters: Mapping[str, str],
        now: TimeUs,
        outages: Mapping[str, Outage],
    ) -> PollResult:
        loading: dict[str, Outage] = {
            a.id: "loading" for a in answers if a.info.get("loading", "0") != "0"
        }
        served = [a for a in answers if not a.is_cluster_down]
        main = max(
            served or answers,
            key=lambda a: (
                not a.borrowed,
                int_or_zero(a.info.get("cluster_current_epoch", "")),
                a.id,
            ),
        )
        # The user might have listed nodes from two clusters.
        clusters = merge_overlapping([k.id for k in view] for view in distinct_node_lists(answers))
        members = next(ids for ids in clusters if main.id in ids)
        foreign = [answer for answer in answers if answer.id not in members]
        answers = [answer for answer in answers if answer.id in members]
        by_id = {answer.id: answer for answer in answers}
        counted = [a for a in answers if not a.is_cluster_down] or list(answers)
        owners = [
            [(k.id, k.slots) for k in view if k.slots] for view in distinct_node_lists(counted)
        ]
        key = main.id, [answer.id for answer in counted], owners
        if self._table is None or self._table[0] != key:
            self._table = key, SlotTable(main, counted)
        lines = {line.id: line for line in main.known}
        successors = map_dead_masters_to_successors(main.known, former_masters)
        self._downtime.update(answers, now)
        all_lines = [line for view in distinct_node_lists(answers) for line in view]
        self._addresses.update(
            (k.id, format_address(k.ip or k.host, k.port)) for k in all_lines if k.host and k.port
        )
        displaced = nodes_without_address(all_lines) - by_id.keys()
        poll = PollResult(
            by_id, main, lines, self._table[1], names, successors, {**outages, **loading}, now,
            self._downtime.cluster_since, displaced, self._addresses, foreign, former_masters,
            self._downtime.node_since,
        )  # fmt: skip
        poll = poll._replace(outages=self._classify_outages(poll))
        self._track_absences(poll)
        return poll._replace(absent_at=self._absent_at)

    def _track_absences(self, poll: PollResult) -> None:
        """Record the nodes that can neither vote nor stand for election in this poll."""
        absent = poll.nodes_with_blocked_bus()
        absent.update(id_ for id_, outage in poll.outages.items() if outage in SILENT_OUTAGES)
        absent.update(id_ for id_ in poll.lines if poll.is_dead(id_) or poll.is_loading(id_))
        self._absent_at = {
            id_: poll.at if id_ in absent else self._absent_at.get(id_, 0) for id_ in poll.lines
        }

    def _classify_outages(self, poll: PollResult) -> dict[str, Outage]:
        """Return the kind of outage for each unresponsive node. The result is a copy of
        `poll.outages`, in which "hung" becomes "paused" for nodes that are only paused.
        """
        hanging = [id_ for id_, outage in poll.outages.items() if outage == "hung"]
        # A suspected node doesn't respond to its peers, although a restarted peer dates its last
        # contact to its own start.
        self._last_pong_us = {
            id_: self._last_pong_us.get(id_) or poll.last_pong_us(id_)
            for id_ in hanging
            if not poll.is_suspected_by_any_peer(id_)
        }
        paused = [n for n, at in self._last_pong_us.items() if poll.last_pong_us(n) > at + HEARD_US]
        return {id_: "paused" if id_ in paused else kind for id_, kind in poll.outages.items()}
