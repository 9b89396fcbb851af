"""Reads the connection limits of virtual hosts and users, and their connections to one broker.

Such a limit applies to the whole cluster. RabbitMQ's own count would call every other broker, so
the health check adds up the local counts instead.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.values.members import NodeId
from masterless.adapters.erlang.dist.terms import Atom, Term
from masterless.adapters.erlang.rabbitmq import match_specs
from masterless.adapters.erlang.rabbitmq.state import (
    MetadataStore,
    Permission,
    TenantKind,
    TenantLimit,
)
from masterless.adapters.erlang.readers.stopped_applications import CallSender
from masterless.adapters.erlang.replies import as_list, unwrap_ok
from masterless.adapters.erlang.rpc.calls import RemoteCall


class _Tables(NamedTuple):
    """The names that the ETS tables of one kind of tenant have in the supported releases."""

    mnesia_limits: tuple[str, ...]
    khepri_limits: tuple[str, ...]
    counts: tuple[str, ...]

    def limits(self, store: MetadataStore | None) -> tuple[str, ...]:
        return self.khepri_limits if store == "khepri" else self.mnesia_limits


_TABLES: Final[dict[TenantKind, _Tables]] = {
    "vhost": _Tables(
        ("rabbit_runtime_parameters",),
        ("rabbit_khepri_per_vhost_rtparam", "rabbit_khepri_runtime_parameters"),
        ("tracked_connection_per_vhost_on_node_{node}", "tracked_connection_per_vhost"),
    ),
    "user": _Tables(
        ("rabbit_user",),
        ("rabbit_khepri_user", "rabbit_khepri_users"),
        ("tracked_connection_table_per_user_on_node_{node}", "tracked_connection_per_user"),
    ),
}
_MNESIA_PERMISSIONS: Final = ("rabbit_user_permission",)
_KHEPRI_PERMISSIONS: Final = ("rabbit_khepri_user_permission", "rabbit_khepri_user_permissions")


async def read_tenant_connections(
    send_calls: CallSender, node: NodeId, store: MetadataStore | None
) -> dict[TenantLimit, int] | None:
    """Return the local connections that count towards each limit, or None if a response isn't
    understood.
    """
    connections: dict[TenantLimit, int] = {}
    for kind, tables in _TABLES.items():
        limits = await _select(send_calls, node, tables.limits(store), match_specs.TENANT_LIMITS)
        if limits is None:
            return None
        if not limits:
            continue
        counts = await _select(send_calls, node, tables.counts, match_specs.TENANT_CONNECTIONS)
        if counts is None:
            return None
        for name, limit in limits.items():
            if limit >= 0:  # A negative value means that there is no limit.
                connections[TenantLimit(kind, name, limit)] = counts.get(name, 0)
    return connections


async def read_localhost_users(send_calls: CallSender, node: NodeId) -> dict[str, int]:
    """Return the local connections of each user that may connect only from localhost."""
    setting = RemoteCall("application", "get_env", (Atom("rabbit"), Atom("loopback_users")))
    (response,) = await send_calls([setting])
    counts = await _select(send_calls, node, _TABLES["user"].counts, match_specs.TENANT_CONNECTIONS)
    users = as_list(unwrap_ok(response) or [])
    names = (user.decode(errors="replace") for user in users if isinstance(user, bytes))
    return {} if counts is None else {name: counts.get(name, 0) for name in names}


async def _select(
    send_calls: CallSender, node: NodeId, tables: tuple[str, ...], match_spec: Term
) -> dict[str, int] | None:
    for table in tables:
        arguments = (Atom(table.format(node=node)), match_spec)
        (rows,) = await send_calls([RemoteCall("ets", "select", arguments)])
        if isinstance(rows, list):
            return _parse_numbers_by_name(rows)
    return None


async def read_permissions(
    send_calls: CallSender, store: MetadataStore | None
) -> frozenset[Permission] | None:
    """Return which users may use which virtual hosts, or None if that is unknown, as with LDAP."""
    setting = RemoteCall("application", "get_env", (Atom("rabbit"), Atom("auth_backends")))
    tables = _KHEPRI_PERMISSIONS if store == "khepri" else _MNESIA_PERMISSIONS
    selects = [RemoteCall("ets", "select", (Atom(t), *match_specs.PERMISSIONS)) for t in tables]
    backends, *responses = await send_calls([setting, *selects])
    if backends != ("ok", ["rabbit_auth_backend_internal"]):
        return None
    for response in responses:
        match response:
            case (list(rows), _) if len(rows) < match_specs.PERMISSIONS_MAX:
                return _parse_permissions(rows)
            case _:
                continue
    return None


def _parse_permissions(rows: list[Term]) -> frozenset[Permission] | None:
    permissions: set[Permission] = set()
    for row in rows:
        match row:
            case (bytes(user), bytes(vhost)):
                names = user.decode(errors="replace"), vhost.decode(errors="replace")
                permissions.add(Permission(*names))
            case _:
                return None
    return frozenset(permissions)


def _parse_numbers_by_name(rows: list[Term]) -> dict[str, int] | None:
    numbers: dict[str, int] = {}
    for row in rows:
        match row:
            case (bytes(name), int(number)):
                numbers[name.decode(errors="replace")] = number
            case _:
                return None
    return numbers
