"""The requests to one CouchDB node.

CouchDB reveals its members and shard maps only to a server admin, who may also change anything. The
HTTP client therefore rejects every request that isn't in `ALLOWED`. All of them are answered by the
node itself, so they work without a quorum, and none of them returns the body of a user's document.

The login is an exception. For each request, the node looks for the admin in the clustered `_users`
database. Polling therefore causes traffic between nodes, and hangs if other nodes hang.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Awaitable
from typing import Final
from urllib.parse import quote

from msgspec.json import decode

from cluster.observe.polling.errors import ErrorMessageTerms, PollError
from cluster.observe.polling.poller import Endpoint
from cluster.runtime import clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import Address, NodeId
from cluster.values.observer.observed import PeerTraffic, SkippedCheck
from masterless.adapters.couchdb.copies import ReplicaState, Shard, truncated_replica
from masterless.adapters.couchdb.replies import (
    COUNTER_OR_NULL,
    ChangeFeed,
    Checkpoints,
    CounterValue,
    FileInfo,
    LoginSettings,
    MemberDocuments,
    Membership,
    NodeName,
    NodeReply,
    ShardSplitJob,
    SplitJobs,
    SystemStats,
    UpStatus,
    WelcomeResponse,
)
from masterless.adapters.couchdb.settings import select_equal_settings
from masterless.adapters.couchdb.shard_maps import RANGE, ShardMap, ShardMaps, parse_shard_map
from masterless.adapters.http import Decoded, HttpClient
from masterless.adapters.trouble_counters import Trouble, TroubleCounter

TERMS: Final = ErrorMessageTerms("CouchDB node", "couchdb")
LOCAL: Final = "/_node/_local"
_SHARD: Final = rf"{LOCAL}/shards%2F{RANGE}%2F[\w.~%-]+"
_SPLIT_JOBS: Final = (
    f"{LOCAL}/_dbs/_local_docs?include_docs=true"
    "&startkey=%22_local%2Freshard-job-%22&endkey=%22_local%2Freshard-job.%22"
)
"""The node's own shard splits. `/_reshard/jobs` would wait for every other node."""
_MEMBER_DOCUMENTS: Final = f"{LOCAL}/_nodes/_all_docs?include_docs=true"
_WORKER_TIMEOUTS: Final = f"{LOCAL}/_stats/fabric/worker/timeouts"
ALLOWED: Final = (
    "GET /",
    "GET /_up",
    "GET /_membership",
    f"GET {LOCAL}",
    f"GET {LOCAL}/_system",
    f"GET {_WORKER_TIMEOUTS}",
    f"GET {LOCAL}/_dbs",
    rf"GET {LOCAL}/_dbs/_changes\?include_docs=true&conflicts=true&limit=\d+&since=\d+",
    f"GET {re.escape(_SPLIT_JOBS)}",
    f"GET {LOCAL}/_config/(admins|chttpd_auth|couch_httpd_auth|cluster|couchdb)",
    f"GET {re.escape(_MEMBER_DOCUMENTS)}",
    f"GET {_SHARD}",
    rf"GET {_SHARD}/_changes\?descending=true&limit=1",
    rf"GET {_SHARD}/_local_docs\?include_docs=true&limit=64"
    r"&startkey=%22_local%2Fshard-sync-%22&endkey=%22_local%2Fshard-sync\.%22",
)
"""A regular expression for each request that the adapter may send."""
_CHECKPOINTS: Final = (
    "/_local_docs?include_docs=true&limit=64"
    "&startkey=%22_local%2Fshard-sync-%22&endkey=%22_local%2Fshard-sync.%22"
)
MAPS_PER_PAGE: Final = 500
MAPS_PER_PAGE_MIN: Final = 20
"""Size of a page after a node was too slow to send a larger one. It doubles after each fast page."""
PAGES_PER_POLL: Final = 40
"""Maximum number of requests for shard maps in one poll. Later polls read the remaining maps."""
RESPONSE_BYTES_MAX: Final = 64 * 1_048_576
"""Limit on the size of a response. It fits a page of maps with 256 ranges each."""
REQUEST_TIMEOUT_S: Final = 3.0
PROBE_TIMEOUT_S: Final = 1.0
"""Timeout of the anonymous request that follows a request that timed out, in seconds."""
PAGE_TIMEOUT_S: Final = 5.0
"""Timeout of a request for a page of shard maps, in seconds. A node that exceeds it is only busy,
so the poll continues with the maps that it has.
"""
FIRST_PAGING_US: Final = 5_000_000
"""Time after which the first poll of a node requests no further page."""
PAGING_US: Final = 1_000_000
"""Time after which a later poll requests no further page, so that the node's state stays current."""
FAST_PAGE_US: Final = 500_000
STATS_INTERVAL_US: Final = 900_000
"""Minimum time between two requests for a node's statistics."""
START_TOLERANCE_US: Final = 5_000_000
"""Amount by which the start time that follows from the uptime can vary without a restart."""
SETTINGS_INTERVAL_US: Final = 30_000_000
COUNTER_INTERVAL_US: Final = 10_000_000
"""Time between two requests to `_stats`. By default, CouchDB updates its values this often."""
PACKETS_PER_LOGIN: Final = 5
"""Most packets that one request to each end of a link causes in one direction: four for the lookup
in `_users` and its cleanup, and one for the answer to the other node's lookup.
"""
BYTES_PER_LOGIN: Final = 1_000
"""A limit on the size of those packets, which is about 500 bytes with short node names."""


class LoginTimeoutError(PollError):
    """The error of a node that answers anonymous requests, but no request with a login."""

    def __init__(self, address: Address) -> None:
        advice = "a login waits for the nodes that store _users, so check the other nodes first"
        super().__init__("not-ready", f"{address} is running, but logins hang; {advice}")


class CouchClient:
    """A client for one CouchDB node. It caches the node's shard maps and fetches only the changes
    to them.
    """

    def __init__(self, endpoint: Endpoint[NodeReply], http: HttpClient) -> None:
        self._endpoint, self._http = endpoint, http
        self._address = endpoint.address
        self._identity: tuple[NodeId, str] | None = None
        """The node's name and version. They are read again after a failure."""
        self._stats, self._stats_at, self._started_at = SystemStats(), 0, 0
        self._maps = ShardMaps({})
        self._changed: dict[str, ShardMap] | None = None
        """The maps including changes that `_maps` lacks. They survive an interrupted poll."""
        self._maps_uuid, self._maps_seq = "", 0
        self._page_size = MAPS_PER_PAGE
        self._traffic: dict[NodeId, PeerTraffic] = {}
        self._request_counts: Counter[Address] = Counter()
        """The client's request counts when `_stats` was read."""
        self._splits: tuple[ShardSplitJob, ...] = ()
        self._logins: LoginSettings | None = None
        self._logins_at = 0
        self._bad_placement = ""
        self._equal_settings: dict[str, str] = {}
        self._timeout_counter = TroubleCounter()
        self._timeouts, self._timeouts_at = Trouble(), 0
        self._skipped: dict[str, SkippedCheck] = {}

    async def fetch(self) -> NodeReply:
        name, version = self._identity = self._identity or await self._read_name_and_version()
        self._endpoint.connected = True
        # The maps can take long to read, so the state that changes quickly is read after them.
        await self._update_shard_maps()
        if clock.now() - self._logins_at >= SETTINGS_INTERVAL_US:
            await self._run_optional_check("the settings", name, self._update_settings())
            self._logins_at = clock.now()
        if clock.now() - self._stats_at >= STATS_INTERVAL_US:
            await self._run_optional_check("the shard splits", name, self._update_split_jobs())
            await self._update_stats()
        if clock.now() - self._timeouts_at >= COUNTER_INTERVAL_US:
            await self._run_optional_check("the timeouts", name, self._update_timeouts())
            self._timeouts_at = clock.now()
        status = await self._read_up_status()
        membership = await self._get_json("/_membership", Membership)
        return NodeReply(
            name, self._address, version, membership, status, self._maps,
            self._stats, self._stats_at, self._started_at,
            self._traffic, self._splits, self._logins, tuple(self._skipped.values()),
            self._bad_placement, equal_settings=self._equal_settings, timeouts=self._timeouts,
        )  # fmt: skip

    async def close(self) -> None:
        self._identity, self._stats_at, self._logins_at = None, 0, 0

    async def _get_json(self, path: str, response_type: type[Decoded]) -> Decoded:
        return await self._await_with_timeout(
            self._http.get_json(self._address, path, response_type)
        )

    async def _await_with_timeout(self, request: Awaitable[Decoded]) -> Decoded:
        """Wait for a request. Raises LoginTimeoutError if only the login hangs, and TimeoutError if
        the whole node does.
        """
        self._endpoint.extend_timeout(2 * (REQUEST_TIMEOUT_S + PROBE_TIMEOUT_S))
        task = asyncio.ensure_future(request)
        try:
            await asyncio.wait([task], timeout=REQUEST_TIMEOUT_S)
            if not task.done():
                probe = self._http.request(self._address, "/_up", anonymous=True)
                await asyncio.wait_for(probe, PROBE_TIMEOUT_S)
                # A node that has just resumed answers both requests.
                await asyncio.wait([task], timeout=PROBE_TIMEOUT_S)
            if not task.done():
                raise LoginTimeoutError(self._address)
            return task.result()
        finally:
            await cancel_and_wait(task)

    async def _run_optional_check(self, label: str, node: NodeId, update: Awaitable[None]) -> None:
        """Run an update without which the node can still be judged, and record its failure."""
        try:
            await update
            self._skipped.pop(label, None)
        except PollError as error:
            if isinstance(error, LoginTimeoutError):
                raise
            self._skipped[label] = SkippedCheck(label, error.detail, (node,), error.kind == "auth")

    async def _update_settings(self) -> None:
        admins, current, legacy, cluster, server = [
            await self._get_json(f"{LOCAL}/_config/{section}", dict[str, str])
            for section in ("admins", "chttpd_auth", "couch_httpd_auth", "cluster", "couchdb")
        ]
        settings = legacy | current
        self._logins = LoginSettings(
            settings.get("authentication_db", "_users"),
            hash(frozenset(admins.items())),
            hash(settings.get("secret", self._address)),  # A node without one generates its own.
        )
        self._equal_settings = select_equal_settings(
            {"chttpd_auth": settings, "cluster": cluster, "couchdb": server}
        )
        self._bad_placement = ""
        if placement := cluster.get("placement"):
            members = await self._get_json(_MEMBER_DOCUMENTS, MemberDocuments)
            self._bad_placement = members.first_invalid_zone_rule(placement)

    async def _update_timeouts(self) -> None:
        counter: CounterValue | None = await self._get_json(_WORKER_TIMEOUTS, COUNTER_OR_NULL)
        self._timeouts = self._timeout_counter.update(
            0 if counter is None else counter.value, started_at=self._started_at, now=clock.now()
        )

    async def _update_split_jobs(self) -> None:
        self._splits = tuple(row.doc for row in (await self._get_json(_SPLIT_JOBS, SplitJobs)).rows)

    async def _read_name_and_version(self) -> tuple[NodeId, str]:
        # CouchDB verifies a password on every path, and any user may request this one.
        welcome = await self._get_json("/", WelcomeResponse)
        if re.match(r"[012]\.", welcome.version):
            detail = f"{self._address} runs CouchDB {welcome.version}; 3.0 or later is required"
            raise PollError("other", detail)
        try:
            return (await self._get_json(LOCAL, NodeName)).name, welcome.version
        except PollError as error:
            if error.kind == "auth" and not error.retry:
                detail = f"the user is not a server admin on {self._address}"
                raise PollError("auth", f"{detail}; only admins can read shard maps") from None
            raise

    async def _read_up_status(self) -> str:
        status, body = response = await self._await_with_timeout(
            self._http.request(self._address, "/_up")
        )
        try:
            return decode(body, type=UpStatus).status
        except ValueError:
            kind = "auth" if status == 403 else "not-ready"
            detail = f"{self._address} returned HTTP {status} for /_up{response.reason}"
            raise PollError(kind, detail) from None

    async def _update_stats(self) -> None:
        previous, requested_at = self._stats, clock.now()
        self._stats = await self._get_json(f"{LOCAL}/_system", SystemStats)
        self._stats_at = clock.now()
        started_at = self._stats_at - self._stats.uptime * 1_000_000
        tolerance = START_TOLERANCE_US + self._stats_at - requested_at
        if self._stats.uptime < previous.uptime or started_at - self._started_at > tolerance:
            self._started_at = started_at
        self._update_traffic(previous)

    def _update_traffic(self, previous: SystemStats) -> None:
        """Add the traffic since the previous statistics that our own logins can't explain."""
        counts = self._http.request_counts.copy()
        logins = 1 + max((counts - self._request_counts).values(), default=0)
        self._request_counts, totals, self._traffic = counts, self._traffic, {}
        for peer, now in self._stats.distribution.items():
            before = previous.distribution.get(peer, now)
            packets = now.send_cnt - before.send_cnt - logins * PACKETS_PER_LOGIN
            size = now.send_oct - before.send_oct - logins * BYTES_PER_LOGIN
            if now.send_cnt:
                sent = totals.get(peer, PeerTraffic(0, 0))
                self._traffic[peer] = PeerTraffic(
                    sent.messages_sent + max(0, packets),
                    sent.bytes_sent + max(0, size),
                    now.send_pend,
                )

    async def _update_shard_maps(self) -> None:
        info = await self._get_json(f"{LOCAL}/_dbs", FileInfo)
        if info.uuid != self._maps_uuid or info.update_seq < self._maps_seq:
            # The file is new or was restored from a backup, so its sequence numbers have changed.
            self._maps_uuid, self._maps_seq, self._changed = info.uuid, 0, {}
        deadline = clock.now() + (PAGING_US if self._started_at else FIRST_PAGING_US)
        for _ in range(PAGES_PER_POLL):
            if self._maps_seq >= info.update_seq or clock.now() >= deadline:
                break
            await self._read_shard_map_page(info.update_seq)
        if self._changed is not None:
            self._maps = ShardMaps(self._changed, complete=self._maps_seq >= info.update_seq)
            self._changed = None

    async def _read_shard_map_page(self, update_seq: int) -> None:
        if self._changed is None:
            self._changed = dict(self._maps.by_database)
        size, requested_at = self._page_size, clock.now()
        query = f"include_docs=true&conflicts=true&limit={size}&since={self._maps_seq}"
        path = f"{LOCAL}/_dbs/_changes?{query}"
        self._endpoint.extend_timeout(PAGE_TIMEOUT_S + REQUEST_TIMEOUT_S)
        try:
            async with asyncio.timeout(PAGE_TIMEOUT_S):
                changes = (await self._http.get_json(self._address, path, ChangeFeed)).results
        except TimeoutError:
            self._page_size = MAPS_PER_PAGE_MIN
            return
        if clock.now() - requested_at < FAST_PAGE_US:
            self._page_size = min(MAPS_PER_PAGE, 2 * size)
        for change in changes:
            if change.deleted:
                self._changed.pop(change.id, None)
            elif not change.id.startswith("_design/"):
                self._changed[change.id] = parse_shard_map(change.doc)
            self._maps_seq = max(self._maps_seq, change.seq)
        if len(changes) < size:
            self._maps_seq = max(self._maps_seq, update_seq)


def _shard_path(shard: Shard) -> str:
    return f"{LOCAL}/{quote(f'shards/{shard.range}/{shard.database}{shard.suffix}', safe='')}"


async def read_replica_state(http: HttpClient, address: Address, shard: Shard) -> ReplicaState:
    """Read the document count and update sequence of a shard's replica on one node. Raises
    PollError on failure.
    """
    status, body = response = await http.request(address, _shard_path(shard))
    if status == 404:
        return ReplicaState()
    if status == 500:
        return ReplicaState(error=f"{address} returned HTTP 500{response.reason}")
    subject = f"range {shard.range} of database {shard.database}"
    try:
        info = decode(body, type=FileInfo)
    except ValueError:
        raise PollError("other", f"unknown response (HTTP {status}) for {subject}") from None
    documents = info.doc_count + info.doc_del_count
    replica = ReplicaState(info.uuid, documents, info.update_seq, is_cut_off=info.is_truncated)
    if info.sizes.file >= info.sizes.active:
        return replica
    # The file is truncated, or CouchDB counts a copied attachment twice. The latest change is near
    # the end of the file, so a read of it fails or hangs if the file is truncated.
    probed = await with_last_change_seq(http, address, shard, replica)
    return truncated_replica(shard, info.update_seq) if probed.error else replica


async def with_last_change_seq(
    http: HttpClient, address: Address, shard: Shard, replica: ReplicaState
) -> ReplicaState:
    """Return `replica` with the sequence number of its last change, or with the error that the node
    reports for it. Raises PollError on any other failure. The caller must set a timeout.
    """
    if not replica.uuid:
        return replica
    path = f"{_shard_path(shard)}/_changes?descending=true&limit=1"
    read = asyncio.create_task(http.get_json(address, path, ChangeFeed))
    try:
        await asyncio.wait([read], timeout=REQUEST_TIMEOUT_S)
        if not read.done():
            # The disk is slow, or the read has failed and left its response unfinished.
            reopened = await http.get_json(address, _shard_path(shard), FileInfo)
            if reopened.update_seq < replica.update_seq:
                return truncated_replica(shard, replica.update_seq)
        changes = await read
    except PollError as error:
        if error.kind != "not-ready":
            raise
        return ReplicaState(error=error.detail, lost_seq=replica.update_seq)
    finally:
        await cancel_and_wait(read)
    return replica._replace(last_change=max((change.seq for change in changes.results), default=0))


async def with_checkpoints(
    http: HttpClient, address: Address, shard: Shard, replica: ReplicaState
) -> ReplicaState:
    """Return the result of `with_last_change_seq` with the replica's checkpoints added. Raises
    PollError on failure.
    """
    replica = await with_last_change_seq(http, address, shard, replica)
    if not replica.uuid:
        return replica
    checkpoints = await http.get_json(address, _shard_path(shard) + _CHECKPOINTS, Checkpoints)
    return replica._replace(received=checkpoints.received_seq_by_source(replica.uuid))
