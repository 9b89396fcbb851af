"""The base class of the adapters that use the shared poller.

A subclass implements `connect`, `identify`, `peers` and `describe`, and usually extends `check`. It
contains no loop, timer or retry. `cluster.observe.polling.registry` lists the steps for a new system.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import Generic

from msgspec.structs import replace

from cluster.client.network.connection_log import log_connections
from cluster.observe.polling.certificates import CertificateReader, with_certificate_checks
from cluster.observe.polling.checks import (
    SETTLE_US,
    check_missing_members,
    check_versions,
    partial_polling_findings,
    unidentified_seed_addresses,
)
from cluster.observe.polling.diagnoses import DiagnosisTable
from cluster.observe.polling.errors import ErrorMessageTerms, PollError, classify_connection_error
from cluster.observe.polling.findings import (
    CandidateFinding,
    FindingDebouncer,
    unknown_address_finding,
)
from cluster.observe.polling.hangs import with_hang_advice
from cluster.observe.polling.latency import with_latency_check
from cluster.observe.polling.locations import with_ip_aliases
from cluster.observe.polling.passwords import Password
from cluster.observe.polling.poll import Poll, PolledNode
from cluster.observe.polling.poller import Endpoint, NodeClient, Peer, Poller, Reply, Schedule
from cluster.observe.view.hang_step import CHECK_HUNG_SERVER
from cluster.runtime import clock
from cluster.values.members import Address, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.snapshot import EngineInfo


class PollingAdapter(ABC, Generic[Reply]):
    """An adapter for one external cluster. `Reply` is the result of polling one node once."""

    info: EngineInfo
    """The system's name, its metrics and its traits. Each poll fills in `every_us`."""
    diagnoses = DiagnosisTable()
    """The findings that the adapter can report, each with its effect on clients."""
    terms: ErrorMessageTerms
    schedule = Schedule()
    every_s = schedule.fast_s
    """Seconds between two polls after a change."""

    def __init__(self, addresses: Iterable[Address], password: Password | None = None) -> None:
        self._password = password or Password()
        self.poller: Poller[Reply] = Poller(self, addresses, self.schedule)
        self.every_s = self.schedule.fast_s
        self._tracker = FindingDebouncer()
        self._certificates = CertificateReader()
        self._alarms: list[object] = []

    # --- Methods that a subclass provides ----------------------------------------------------------

    @abstractmethod
    def connect(self, endpoint: Endpoint[Reply]) -> NodeClient[Reply]:
        """Create the client for `endpoint.address`. The client connects in its first `fetch`."""

    @abstractmethod
    def identify(self, reply: Reply) -> str:
        """Return the ID of the node that sent a reply, in the form that `peers` uses."""

    @abstractmethod
    def peers(self, reply: Reply) -> Iterable[Peer]:
        """Return the members that a reply lists."""

    @abstractmethod
    def describe(self, reply: Reply) -> PolledNode:
        """Convert a reply to the system-independent form that the dashboard displays."""

    def fingerprint(self, reply: Reply) -> object:
        """Return the part of a reply that doesn't change while the cluster is stable.

        A change in this value triggers fast polling and node discovery, so the value must not
        contain counters or times.
        """
        row = self.describe(reply)
        return row.opinions, row.ring and row.ring.digest, row.leadership, row.syncing_partitions

    def check(
        self, replies: Mapping[NodeId, Reply], errors: Mapping[NodeId, PollError]
    ) -> Iterable[CandidateFinding]:
        """Yield the problems of the cluster, most severe first.

        `replies` contains the latest reply from each working node, and `errors` contains the error
        for each remaining node. The default implementation reports missing members, unknown
        addresses and version mismatches.
        """
        rows = {name: self.describe(reply) for name, reply in replies.items()}
        yield from check_missing_members(rows, errors)
        if addresses := unidentified_seed_addresses(self.poller.endpoints):
            yield CandidateFinding(unknown_address_finding(self.terms.server, addresses), SETTLE_US)
        yield from check_versions({name: row.engine for name, row in rows.items()})

    def evidence(
        self, replies: Mapping[NodeId, Reply], errors: Mapping[NodeId, PollError]
    ) -> Evidence | None:
        """Return the facts that the replies verify. The poll calls this method after `check`, with
        the same arguments. Without evidence, the verdict is "unverified".
        """
        del replies, errors
        return None

    def classify(self, endpoint: Endpoint[Reply], error: Exception) -> PollError:
        """Convert an exception to a `PollError`. The exception is either one that `fetch` raised or
        a TimeoutError from the poller.
        """
        connected = endpoint.connection_log.accepted is not False
        with log_connections(endpoint.connection_log):
            return classify_connection_error(
                endpoint.address, error, self.terms, connected=connected
            )

    def name_of(self, endpoint: Endpoint[Reply]) -> NodeId:
        """Return the name that `describe` uses for a node. If the name is unknown, return the
        node's address.
        """
        return NodeId(endpoint.id or endpoint.address)

    def latest_results(self) -> tuple[dict[NodeId, Reply], dict[NodeId, PollError]]:
        """Return the reply of each working node, and the error of each remaining node."""
        endpoints = self.poller.endpoints
        replies = {
            self.name_of(e): e.reply for e in endpoints if e.reply is not None and e.error is None
        }
        errors = {self.name_of(e): e.error for e in endpoints if e.error is not None}
        return replies, {name: error for name, error in errors.items() if name not in replies}

    async def report(self, responded: Sequence[Endpoint[Reply]], every_us: int) -> Poll:
        """Build the result of one poll. `responded` has the nodes that sent a new reply."""
        at, endpoints = clock.now(), self.poller.endpoints
        rows = [self.describe(e.reply) for e in responded if e.reply is not None]
        replies, errors = self.latest_results()
        candidates = list(self.check(replies, errors)) if replies else []
        findings, unsettled = self._tracker.update(candidates, at)
        return Poll(
            at,
            every_us,
            {row.name: row for row in rows},
            {name: error.detail for name, error in errors.items()},
            replace(self.info, every_us=every_us),
            (*findings, *partial_polling_findings(endpoints)),
            unsettled,
            failures={name: error.kind for name, error in errors.items()},
            evidence=self.evidence(replies, errors) if replies else None,
            pending=self._tracker.pending,
        )

    # --- The interface for `cluster.observe.sources.polled` ----------------------------------------------------

    async def look(self, every_us: int) -> Poll:
        """Poll the cluster once."""
        responded = await self.poller.poll_due_endpoints()
        self._retry_with_renewed_password()
        poll = with_hang_advice(await self.report(responded, every_us))
        logs = {
            self.name_of(e): e.connection_log
            for e in self.poller.endpoints
            if e.id and e.connection_log.accepted
        }
        self._certificates.refresh(logs.values(), poll.at)
        poll = with_ip_aliases(with_certificate_checks(poll, logs), logs)
        working = (e for e in self.poller.endpoints if e.primary and e.error is None)
        poll = with_latency_check(poll, {self.name_of(e): e.response_times_s for e in working})
        if any(e.listed and e.reply is None and e.error is None for e in self.poller.endpoints):
            poll = replace(poll, unsettled=True)  # A first reply is late, but not yet overdue.
        alarms: list[object] = [(f.code, f.subcode, f.nodes) for f in poll.findings if f.alarm]
        if alarms != self._alarms:
            self._alarms = alarms
            self.poller.extend_fast_polling()
        elif poll.unsettled:
            self.poller.extend_fast_polling(self.schedule.slow_s)
        return replace(poll, diagnoses=self.diagnoses)

    def _retry_with_renewed_password(self) -> None:
        rejected = [e for e in self.poller.endpoints if e.error is not None and not e.error.retry]
        if rejected:
            self._password.reload()
        for endpoint in rejected:
            if self._password.is_untried(endpoint.address):
                endpoint.discard_client()

    async def wait(self) -> None:
        """Wait until the next poll is due."""
        await self.poller.wait_until_due()

    @property
    def failure(self) -> PollError | None:
        """The error that explains why no node can be polled, or None if a node can be polled.

        The error is taken from the listed address that sorts first.
        """
        endpoints = [e for e in self.poller.endpoints if e.primary]
        if any(e.error is None for e in endpoints):
            return None
        error = min((e for e in endpoints if e.listed), key=lambda e: e.address).error
        if error is not None and error.kind == "timeout":
            return PollError("timeout", f"{error.detail}; {CHECK_HUNG_SERVER}")
        return error

    async def close(self) -> None:
        await self._certificates.close()
        await self.poller.close()
