"""A client for one Redis Cluster or Valkey node, which keeps the node's latest replies.

The client sends only the commands in `ALLOWED`:

- `CLUSTER NODES` gives the node's view: its member list (`fail?` is suspect and `fail` is dead) and
  its slot table.
- `INFO` and `CLUSTER INFO` give the counters and the cluster state.
- `CLUSTER COUNT-FAILURE-REPORTS` is sent for each peer that the node suspects.
- `CLUSTER SHARDS` (Redis 7 and later) gives the replication offsets and endpoints of all nodes. The
  offsets are compared within one poll, which is called a survey. Each reply grows with the cluster,
  so a discovered node receives the command only if `INFO` isn't enough.
- `ACL DRYRUN` (Redis 7 and later) shows whether the default user may write, without running the
  write. It is part of a survey, unless the client logs in as another user.
- `CLUSTER LINKS` gives the send queues of the cluster bus. It follows a survey unless `INFO` shows
  that the queues are small.
- `CLIENT LIST` is sent if clients might be paused and the server doesn't report that itself. It also
  dates a master's last sync, once per connection, if the master has counted several syncs.
- `FUNCTION LIST` is sent if a node has function libraries, and again whenever they might have changed.
- `PFCOUNT` is sent once after each `CLIENT PAUSE`, on a second connection (see `pause_probe`).
- `CONFIG GET` is sent if a master requires a minimum number of replicas. The default user also
  reads `save` and `cluster-*` in a survey, and the election settings of a replica that has
  lost contact with its master.

After a change, every poll requests the view. While nothing changes, most polls send only `INFO`,
and `PollPlan` chooses one node of each poll whose view stands for the whole cluster.
"""

from __future__ import annotations

import asyncio
import os
import re
import ssl
from collections.abc import Callable, Mapping
from functools import cache
from math import inf
from typing import Any, Final
from urllib.parse import unquote

from cluster.client.network.tls import client_context
from cluster.observe.polling.addresses import read_password_file
from cluster.observe.polling.poller import Endpoint
from cluster.runtime import clock
from cluster.values.members import MemberState
from masterless.adapters.redis.connection import Command, ErrorReply, RedisConnection
from masterless.adapters.redis.elections import (
    ELECTION_SETTINGS,
    IDLE_LINK_S,
    data_age_s,
    is_link_up,
)
from masterless.adapters.redis.failures import RedisError, classify_error_reply, not_a_cluster_error
from masterless.adapters.redis.health.rejections import MAY_WRITE, MIN_REPLICAS
from masterless.adapters.redis.pause_probe import KEY_PREFIX, WritePauseProbe
from masterless.adapters.redis.replies import (
    CLIENTS_MAX,
    FULL_SYNCS,
    LIBRARIES,
    LIBRARY_COUNT,
    LINKED_AT_UPTIME,
    MODULES,
    PARTIAL_SYNCS,
    PAUSE_PROBE,
    SAVE_POINTS,
    InfoFields,
    NodeEntry,
    ReplicationOffset,
    find_unparsable_line,
    int_or_zero,
    may_be_write_paused,
    newest_replica_age_s,
    parse_cluster_nodes,
    parse_info,
    parse_library_names,
    parse_module_names,
    parse_own_offset,
    parse_send_buffer_sizes,
    parse_settings,
    parse_shard_offsets,
    pause_fields_from_client_list,
    peers_with_unanswered_ping,
    total_client_calls,
)

ALLOWED: Final = frozenset(
    {
        "AUTH",
        "CLUSTER NODES",
        "CLUSTER INFO",
        "CLUSTER COUNT-FAILURE-REPORTS",
        "INFO",
        "FUNCTION LIST",
    }
) | {"CLUSTER SHARDS", "CLUSTER LINKS", "CLIENT LIST", "CONFIG GET", "PFCOUNT", "ACL DRYRUN"}
"""All commands that the client may send. None of them changes data or settings."""
TLS: Final = frozenset(
    {"ssl_ca_certs", "ssl_certfile", "ssl_keyfile", "ssl_cert_reqs", "ssl_check_hostname"}
)
"""The TLS options of an address, with the names that redis-py uses."""
_TLS_ALIASES: Final = {"cacert": "ssl_ca_certs", "cert": "ssl_certfile", "key": "ssl_keyfile"}
"""The names that redis-cli and the other schemes use."""
PASSWORD_FILE: Final = "password-file"
AUTH: Final = "REDISCLI_AUTH"
"""The environment variable from which redis-cli reads its password."""
INFO_INTERVAL_S: Final = 1.0
"""Seconds between two requests for the counters."""
VIEW_AGE_MIN_S: Final = 1.7
"""Minimum seconds between two requests for one node's view while nothing changes."""
VIEW_AGE_MAX_S: Final = 5.0
"""Seconds after which a node's view is requested even if it isn't that node's turn."""
UNANSWERED_PING_US: Final = 3_000_000
"""Age at which a ping on the cluster bus counts as unanswered."""
PAUSE_LINGER_S: Final = 3.0
"""Seconds for which writes still count as paused after the last blocked write, because clients time
out and retry.
"""
IDLE_BUS_BYTES_PER_PEER: Final = 16_384
"""Upper bound on the bytes that the two cluster bus links to a peer use while nothing is queued."""
_VERIFY_MODES: Final = {
    "none": ssl.CERT_NONE,
    "optional": ssl.CERT_OPTIONAL,
    "required": ssl.CERT_REQUIRED,
}
_STATE_FIELDS: Final = ("run_id", "role", "master_link_status", "loading", "cluster_state")
"""The `INFO` fields whose change starts fast polling."""
_LIBRARY_FIELDS: Final = (
    *("run_id", "master_replid", "master_link_status", "loading", LIBRARY_COUNT),
    *(f"cmdstat_function|{name}" for name in ("load", "delete", "flush", "restore")),
)
"""The `INFO` fields of which one changes whenever the function libraries do."""
_FUNCTIONS: Final = ("FUNCTION LIST",)
_NODES: Final = ("CLUSTER NODES",)
_CLUSTER_INFO: Final = ("CLUSTER INFO",)
_INFO_ALL: Final = ("INFO", "all")
_INFO_PARTS: Final = (("INFO",), ("INFO", "commandstats"))
_REPLICATION: Final = ("INFO", "replication")
_SHARDS: Final = ("CLUSTER SHARDS",)
_LINKS: Final = ("CLUSTER LINKS",)
_CLIENTS: Final = ("CLIENT LIST", "TYPE", "normal")
_REPLICA_CLIENTS: Final = ("CLIENT LIST", "TYPE", "replica")
_SYNC_FIELDS: Final = (FULL_SYNCS, PARTIAL_SYNCS)
_SAVE: Final = ("CONFIG GET", SAVE_POINTS)
_CLUSTER_SETTINGS: Final = ("CONFIG GET", "cluster-*")
_DRY_RUN: Final = ("ACL DRYRUN", "default", "SET", KEY_PREFIX, "0")
IsPasswordUnneeded = bool


class PollPlan:
    """Shared state that the clients of one cluster use to decide which commands to send in a poll."""

    def __init__(self, is_polling_slowly: Callable[[], bool]) -> None:
        self.is_slow = is_polling_slowly
        """Returns whether the current poll is a slow one."""
        self.survey = 0
        """The number of the latest survey."""
        self.view_requested = False
        """Whether a node's view has been requested in the current poll."""
        self.undecided: set[str] = set()
        """IDs of the nodes whose offsets are needed in every poll."""


@cache
def _tls_context(
    ca_file: str, cert_file: str, key_file: str, verify_mode: str, *, check_hostname: bool
) -> ssl.SSLContext:
    context = client_context(ca_file, cert_file, key_file)
    context.check_hostname = check_hostname and verify_mode != "none"
    context.verify_mode = _VERIFY_MODES[verify_mode]
    return context


class RedisServer:
    """The client for one node. `fetch` updates this object and returns it as the reply."""

    def __init__(
        self, endpoint: Endpoint[RedisServer], options: Mapping[str, Any], plan: PollPlan
    ) -> None:
        self.address = endpoint.address
        self.id = ""
        self.lines: list[NodeEntry] = []
        """The node's view. It is empty for a secondary endpoint, which reports only `INFO`."""
        self.layout: tuple[object, ...] = ()
        """The view without its times."""
        self.disconnected: frozenset[str] = frozenset()
        """IDs of the peers to which the node has no link on the cluster bus."""
        self.unanswered: frozenset[str] = frozenset()
        """IDs of the peers that don't answer the node's pings."""
        self.unknown_entry = ""
        """The start of a line of the view that wasn't understood, or an empty string."""
        self.info: dict[str, str] = {}
        """The fields of `INFO` and `CLUSTER INFO`."""
        self.info_read_at = 0
        """The time at which `INFO` was read, in microseconds since 1970."""
        self.failure_reports: dict[str, int] = {}
        """Number of masters that report a failure of each node that this node suspects, by node ID.
        """
        self.rates: dict[str, float] = {}
        """Rates per second of commands (without `HOUSEKEEPING`), key lookups and cluster bus
        messages. Lookups measure a replica's client load, because its writes come from its master.
        """
        self.started_at = 0
        self.syncing = False
        """Whether the node is a replica that hasn't completed its initial sync."""
        self.offsets: dict[str, ReplicationOffset] = {}
        """The replication offsets that this node reports, by node ID."""
        self.bus_queues: dict[str, int] = {}
        """Bytes that are queued on the cluster bus, by the ID of the destination."""
        self.cluster_settings: dict[str, str] = {}
        """The settings whose names start with `cluster-`, if the user may read them."""
        self.survey = -1
        """The number of the survey in which the offsets were requested."""
        self.needs_no_password = False
        """Whether the node needs no password, although one was given for the cluster."""
        self._endpoint, self._options, self._plan = endpoint, options, plan
        self._connection: RedisConnection | None = None
        self._unsupported: set[Command] = set()
        """Commands that the server doesn't support or permit. They aren't sent again."""
        self._view_at = self._info_at = -inf
        self._cluster_info: dict[str, str] = {}
        self._settings: dict[str, str] = {}
        self._surveyed: dict[str, str] = {}
        """The save points and the default user's permissions, as of the last survey."""
        self._last_link: dict[str, str] | None = None
        self._counters: dict[str, tuple[int, float]] = {}
        """The last value of each counter in `rates`, and the time at which it was read."""
        self._last_pause: tuple[float, dict[str, str]] = 0.0, {}
        """The time at which writes were last seen blocked, and the equivalent `INFO` fields."""
        self._pause_probe = WritePauseProbe(self._execute_on_own_connection)
        self._synced_with = ("", "")
        """The master's ID and this process's `run_id`, as of the last completed sync."""

    @property
    def own_entry(self) -> NodeEntry:
        """Return the node's own entry in its `CLUSTER NODES` output."""
        return next(line for line in self.lines if line.id == self.id)

    @property
    def state_fingerprint(self) -> object:
        states = [self.info.get(name) for name in _STATE_FIELDS]
        return self.layout, self.disconnected, self.unanswered, states

    @property
    def _is_default_user(self) -> bool:
        return self._options.get("username", "default") == "default"

    async def fetch(self) -> RedisServer:
        """Poll the node."""
        if self._connection is not None and self._connection.error is not None:
            await self.close()
        now = asyncio.get_running_loop().time()
        previous_survey = self.survey
        commands = self._choose_commands(now)
        replies = dict(zip(commands, await self._execute(commands), strict=True))
        replied_at = clock.now()
        self._unsupported.update(
            c
            for c in (_INFO_ALL, _SHARDS, _DRY_RUN, _SAVE, _CLUSTER_SETTINGS)
            if replies.get(c) == ""
        )
        if _NODES in replies:
            layout = self.layout
            self._store_cluster_nodes(str(replies[_NODES]), now)
            if self.layout is not layout and _CLUSTER_INFO not in replies:
                # The cluster state changes together with the view.
                (replies[_CLUSTER_INFO],) = await self._execute([_CLUSTER_INFO])
            self.failure_reports = {
                command[1]: int_or_zero(str(reply))
                for command, reply in replies.items()
                if command[0] == "CLUSTER COUNT-FAILURE-REPORTS"
            }
        self.id = self.id or self._endpoint.id
        if (result := replies.get(_DRY_RUN)) is not None:
            # A denial that names the key means that the user may write other keys.
            may_write = result == "OK" or KEY_PREFIX in str(result)
            self._surveyed.pop(MAY_WRITE, None)
            if result:
                self._surveyed[MAY_WRITE] = "yes" if may_write else "no"
        if isinstance(setting := replies.get(_SAVE), list) and setting:
            self._surveyed[SAVE_POINTS] = str(setting[-1])
        if _CLUSTER_SETTINGS in replies:
            self.cluster_settings = parse_settings(replies[_CLUSTER_SETTINGS])
        await self._store_info(replies, now)
        if _NODES in replies:
            # The times of the pings come from the server's clock.
            server_us = int_or_zero(self.info.get("server_time_usec", ""))
            replied_at += server_us - self.info_read_at if server_us else 0
            sent_before = replied_at - UNANSWERED_PING_US
            self.unanswered = peers_with_unanswered_ping(str(replies[_NODES]), sent_before)
        if self.survey != previous_survey:
            self.offsets = await self._fetch_offsets(replies)
            self.bus_queues = await self._fetch_bus_queue_bytes()
        return self

    async def _fetch_offsets(
        self, replies: Mapping[Command, object]
    ) -> dict[str, ReplicationOffset]:
        """Return the offsets of a survey. The node's own offset is enough, unless a peer has failed
        or the node might redirect clients to a host name.
        """
        if _SHARDS in replies or _SHARDS in self._unsupported:
            return parse_shard_offsets(replies.get(_SHARDS))
        uses_ips = self.cluster_settings.get("cluster-preferred-endpoint-type") == "ip"
        are_all_alive = all(line.state is MemberState.ALIVE for line in self.lines)
        if uses_ips and are_all_alive and "master_repl_offset" in self.info:
            return {self.id: parse_own_offset(self.info)}
        return parse_shard_offsets(await self._execute_optional(_SHARDS))

    async def _fetch_bus_queue_bytes(self) -> dict[str, int]:
        """Fetch the bytes that are queued for each peer, unless all links together use little memory."""
        used = self.info.get("mem_cluster_links")
        is_idle = used is not None and int_or_zero(used) <= IDLE_BUS_BYTES_PER_PEER * len(
            self.lines
        )
        return {} if is_idle else parse_send_buffer_sizes(await self._execute_optional(_LINKS))

    def _choose_commands(self, now_s: float) -> list[Command]:
        plan, is_primary = self._plan, self._endpoint.primary
        if not is_primary:
            return [*_INFO_PARTS]
        is_survey, self.survey = self.survey != plan.survey, plan.survey
        if plan.is_slow() and self._connection is not None and _INFO_ALL not in self._unsupported:
            commands: list[Command] = [_INFO_ALL, _CLUSTER_INFO] if is_survey else [_INFO_ALL]
            age_max_s = VIEW_AGE_MAX_S if plan.view_requested else VIEW_AGE_MIN_S
            if now_s - self._view_at >= age_max_s:
                commands.insert(0, _NODES)
                plan.view_requested = True
        elif is_survey or now_s - self._info_at >= INFO_INTERVAL_S or self.id in plan.undecided:
            commands = [_NODES, *_INFO_PARTS, _CLUSTER_INFO]
        else:  # A running sync is checked in every poll.
            commands = [_NODES, _REPLICATION] if self.syncing else [_NODES]
        if _CLUSTER_INFO not in commands and self.info.get("cluster_state", "ok") != "ok":
            commands.append(_CLUSTER_INFO)
        if is_survey:
            survey: list[Command] = []
            # A listed node reports the offsets of the peers that can't be reached from here.
            if self._endpoint.listed or not self._is_default_user:
                survey.append(_SHARDS)
            if self._is_default_user:
                survey += [_CLUSTER_SETTINGS, _DRY_RUN, _SAVE]
            commands += [command for command in survey if command not in self._unsupported]
        if _NODES in commands:
            suspects = {line.id for line in self.lines if line.state is MemberState.SUSPECT}
            commands += [("CLUSTER COUNT-FAILURE-REPORTS", id_) for id_ in suspects]
        return commands

    def _store_cluster_nodes(self, text: str, now_s: float) -> None:
        lines = parse_cluster_nodes(text)
        own = next((line for line in lines if "myself" in line.flags), None)
        if own is None:
            summary = f"{self.address} responded, but not as a Redis Cluster node"
            raise RedisError(summary, "wrong-protocol", "not-redis")
        layout = tuple(map(topology_fingerprint, lines))
        self.layout = self.layout if layout == self.layout else layout
        self.unknown_entry = find_unparsable_line(text)
        self.id, self.lines, self._view_at = own.id, lines, now_s
        pattern = r"(?m)^(\S+)(?: \S+){6} disconnected"
        self.disconnected = frozenset(re.findall(pattern, text) if "disconnected" in text else ())

    async def _store_info(self, replies: Mapping[Command, object], now_s: float) -> None:
        if _CLUSTER_INFO in replies:
            self._cluster_info = parse_info(str(replies[_CLUSTER_INFO]))
        texts = [str(replies[c]) for c in (_INFO_ALL, *_INFO_PARTS) if c in replies]
        if texts and replies.get(_INFO_ALL) != "":
            text = "\n".join(texts)
            info = parse_info(text)
            if "run_id" in info:
                info[MODULES] = parse_module_names(text)
            if info.get("run_id") != self.info.get("run_id"):
                self._counters, self.rates = {}, {}
                self.started_at = (
                    clock.now() - int_or_zero(info.get("uptime_in_seconds", "")) * 10**6
                )
            self._update_rate("commands", total_client_calls(info), now_s)
            lookups = (int_or_zero(info.get(f"keyspace_{kind}", "")) for kind in ("hits", "misses"))
            self._update_rate("lookups", sum(lookups), now_s)
            info |= await self._detect_write_pause_info(info, now_s)
            has_synced = any(info.get(name) != self.info.get(name) for name in _SYNC_FIELDS)
            if self._last_link is None or has_synced:
                self._last_link = await self._fetch_last_link(info)
            info |= self._last_link
            info |= await self._fetch_libraries(info)
            if not self._plan.is_slow() or _CLUSTER_INFO in replies:
                self._settings = await self._fetch_settings(info)
            info |= self._settings | self._surveyed | self._cluster_info
            self.info, self._info_at = info, now_s
            self.info_read_at = clock.now()
        elif _CLUSTER_INFO in replies or _REPLICATION in replies:
            replication = parse_info(str(replies.get(_REPLICATION, "")))
            self.info = self.info | self._cluster_info | replication
        if _CLUSTER_INFO in replies and texts:
            sent = int_or_zero(self._cluster_info.get("cluster_stats_messages_sent", ""))
            self._update_rate("messages", sent, now_s)
        if self.lines:
            self._update_sync_state(has_new_info=bool(texts) or _REPLICATION in replies)

    def _update_rate(self, name: str, count: int, now_s: float) -> None:
        if name in self._counters:
            previous, previous_at = self._counters[name]
            self.rates[name] = max(0, count - previous) / max(now_s - previous_at, 0.001)
        self._counters[name] = count, now_s

    async def _detect_write_pause_info(self, info: InfoFields, now_s: float) -> dict[str, str]:
        """Detect whether writes are paused. Return the result in the form of the `INFO` fields that
        Valkey uses for a pause.
        """
        fields = (
            await self._pause_probe.probe_pause_info(info, self.own_entry, now_s)
            if self.lines
            else {}
        )
        if fields.get(PAUSE_PROBE) == "blocked":
            return fields
        return fields | await self._pause_info_from_client_list(info, now_s)

    async def _pause_info_from_client_list(self, info: InfoFields, now_s: float) -> dict[str, str]:
        """Detect a write pause by examining the node's client list.

        This method works even if the server denies the pause probe.
        """
        if _CLIENTS in self._unsupported or not may_be_write_paused(info, self.info):
            self._last_pause = now_s, {}
            return {}
        clients = int_or_zero(info.get("connected_clients", ""))
        if int_or_zero(info.get("blocked_clients", "")) and clients <= CLIENTS_MAX:
            reply = await self._execute_optional(_CLIENTS)
            if pause := pause_fields_from_client_list(str(reply)):
                self._last_pause = now_s, pause
        return self._last_pause[1] if now_s - self._last_pause[0] < PAUSE_LINGER_S else {}

    async def _fetch_last_link(self, info: InfoFields) -> dict[str, str]:
        """Fetch the time at which a master's newest replica connected, unless its syncs are few."""
        syncs = max(int_or_zero(info.get(name, "")) for name in _SYNC_FIELDS)
        replicas = sum(n.master == self.id and n.state is not MemberState.DEAD for n in self.lines)
        is_crowded = int_or_zero(info.get("connected_clients", "")) > CLIENTS_MAX
        if not replicas or syncs <= replicas or is_crowded:
            return {}
        age_s = newest_replica_age_s(str(await self._execute_optional(_REPLICA_CLIENTS)), replicas)
        if age_s is None:
            return {}
        uptime_s = int_or_zero(info.get("uptime_in_seconds", ""))
        return {LINKED_AT_UPTIME: str(max(0, uptime_s - age_s))}

    async def _fetch_libraries(self, info: InfoFields) -> dict[str, str]:
        """Fetch the names of the function libraries, unless `INFO` shows none or no change."""
        if not int_or_zero(info.get(LIBRARY_COUNT, "")):
            return {LIBRARIES: ""}
        if info.get("loading", "0") != "0":
            return {}
        if all(info.get(name) == self.info.get(name) for name in _LIBRARY_FIELDS):
            return {LIBRARIES: self.info[LIBRARIES]} if LIBRARIES in self.info else {}
        (reply,) = await self._execute([_FUNCTIONS])
        return {LIBRARIES: parse_library_names(reply)} if isinstance(reply, list) else {}

    async def _fetch_settings(self, info: InfoFields) -> dict[str, str]:
        """Fetch the minimum number of replicas if `INFO` shows that a master has one, and the
        election settings of a replica that doesn't hear from its master.
        """
        names = [MIN_REPLICAS] if int_or_zero(info.get("min_slaves_good_slaves", "")) else []
        is_in_contact = is_link_up(info) and data_age_s(info) <= IDLE_LINK_S
        if self._is_default_user and not is_in_contact:
            names += ELECTION_SETTINGS
        settings: dict[str, str] = {}
        for name in names:  # Before Redis 7, the command accepts only one name.
            reply = await self._execute_optional(("CONFIG GET", name))
            if isinstance(reply, list) and reply:
                settings[name] = str(reply[-1])
        return settings

    def _update_sync_state(self, *, has_new_info: bool) -> None:
        """Update whether this replica has completed its initial sync. Without `INFO`, assume that
        it has.

        A replica whose link broke later has an older copy, not an empty one.
        `master_link_down_since_seconds` is -1 unless the link was up in this process. That
        distinguishes the two cases even if polling starts after the master's death.
        """
        own = self.own_entry
        info, identity = self.info, (own.master, self.info.get("run_id", ""))
        syncing = info.get("master_sync_in_progress") == "1"
        was_up = info.get("master_link_down_since_seconds", "").isdigit()
        if has_new_info and (was_up or info.get("master_link_status") == "up") and not syncing:
            self._synced_with = identity
        self.syncing = bool(own.master and "role" in info) and (
            syncing or self._synced_with != identity
        )

    async def _execute(self, commands: list[Command]) -> list[object]:
        """Send commands in a pipeline and return their replies.

        If a command is unknown or forbidden, its reply is an empty string. Raise an exception if
        `CLUSTER NODES` fails, or if an error affects all commands.
        """
        assert all(command[0] in ALLOWED for command in commands), "not a read-only command"
        if (connection := self._connection) is None:
            self._connection = connection = RedisConnection(self._endpoint.report_change)
            self.needs_no_password = await self._open_and_log_in(connection)
        replies = await connection.execute(commands)
        by_command = dict(zip(commands, replies, strict=True))
        if isinstance(reply := by_command.get(_NODES), ErrorReply):
            info = parse_info(str(by_command.get(("INFO",), "")))
            raise not_a_cluster_error(self.address, reply, info) or reply
        for error in (reply for reply in replies if isinstance(reply, ErrorReply)):
            if classify_error_reply(error) not in (None, "no-permission"):
                raise error
        return ["" if isinstance(reply, ErrorReply) else reply for reply in replies]

    async def _execute_optional(self, command: Command) -> object:
        """Send a command, unless the server has rejected it before. The reply is then empty."""
        (reply,) = [""] if command in self._unsupported else await self._execute([command])
        if reply == "":
            self._unsupported.add(command)
        return reply

    async def _execute_on_own_connection(self, command: Command) -> object:
        """Send a command on a separate connection, and return the reply.

        Use this method for commands that might block.
        """
        assert command[0] in ALLOWED, "not a read-only command"
        connection = RedisConnection(lambda: None)
        try:
            await self._open_and_log_in(connection)
            return (await connection.execute([command]))[0]
        finally:
            connection.close()

    async def _open_and_log_in(self, connection: RedisConnection) -> IsPasswordUnneeded:
        """Open the connection, and log in if credentials are configured for the cluster.

        The default user's password is sent only if the node requires it. Return True if a password
        is configured but this node doesn't require one.
        """
        options, tls = self._options, None
        if options.get("tls"):
            tls = _tls_context(
                *(options.get(f"ssl_{name}", "") for name in ("ca_certs", "certfile", "keyfile")),
                options.get("ssl_cert_reqs", "required"),
                check_hostname=options.get("ssl_check_hostname", True),
            )
        host, _, port = self.address.rpartition(":")
        await connection.open(host.strip("[]"), int(port), tls)
        self._endpoint.connected = True
        if "username" in options or "password" in options:
            user = [options["username"]] if "username" in options else []
            if user in ([], ["default"]):
                user = []  # Before version 6, AUTH takes no user name.
                (reply,) = await connection.execute([_CLUSTER_INFO])
                code = classify_error_reply(reply) if isinstance(reply, ErrorReply) else None
                if isinstance(reply, ErrorReply) and code in ("max-clients", "protected-mode"):
                    raise reply  # The server closes the connection after these errors.
                if code != "password-required":
                    return True
            (reply,) = await connection.execute([("AUTH", *user, options.get("password", ""))])
            if isinstance(reply, ErrorReply):
                raise reply
        return False

    async def close(self) -> None:
        """Close the connection, and discard cached details about the server. The next connection
        might reach a new process.
        """
        connection, self._connection = self._connection, None
        self._info_at, self.survey = -inf, -1
        self._last_link = None
        self._unsupported.clear()
        self._pause_probe.close()
        if connection is not None:
            connection.close()


def topology_fingerprint(node: NodeEntry) -> object:
    """Return the fields of an entry of `CLUSTER NODES` that are stable in a healthy cluster."""
    address = node.host, node.ip, node.port
    return node.id, address, node.flags, node.master, node.epoch, node.slots, node.open


def build_connection_options(
    userinfo: str, options: dict[str, str], *, tls: bool
) -> dict[str, Any]:
    """Return the connection arguments for an address. Raises ValueError for an unknown option."""
    name, _, password = userinfo.partition(":")
    file = options.pop(PASSWORD_FILE, "")
    arguments: dict[str, Any] = {
        "tls": tls,
        "username": unquote(name),
        "password": unquote(password)
        or (read_password_file(file) if file else os.environ.get(AUTH, "")),
        PASSWORD_FILE: "" if password else file,
    }
    for given, value in options.items():
        option = _TLS_ALIASES.get(given, given)
        if not tls or option not in TLS:
            raise ValueError(option)
        arguments[option] = value.lower() in ("yes", "true", "1") if "hostname" in option else value
    if arguments.get("ssl_cert_reqs", "none") not in _VERIFY_MODES:
        raise ValueError(arguments["ssl_cert_reqs"])
    return {name: value for name, value in arguments.items() if value != ""}
