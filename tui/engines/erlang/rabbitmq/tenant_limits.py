"""Reads the connection limits of virtual hosts and users, and their connections to one broker.

Such a limit applies to the whole cluster. RabbitMQ's own count would call every other broker, so
the health check adds up the local counts instead.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.values.members import NodeId
from tui.engines.erlang.dist.terms import Atom, Term
from tui.engines.erlang.rabbitmq import match_specs
from tui.engines.erlang.rabbitmq.state import MetadataStore, TenantKind, TenantLimit
from tui.engines.erlang.readers.stopped_applications import CallSender
from tui.engines.erlang.rpc.calls import RemoteCall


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


async def read_tenant_connections(
    send_calls: CallSender, node: NodeId, store: MetadataStore | None
) -> dict[TenantLimit, int] | None:
    """Return the local connections that count towards each limit, or None if a response isn't
    understood.
    """

    async def select(tables: tuple[str, ...], match_spec: Term) -> dict[str, int] | None:
        for table in tables:
            arguments = (Atom(table.format(node=node)), match_spec)
            (rows,) = await send_calls([RemoteCall("ets", "select", arguments)])
            if isinstance(rows, list):
                return _parse_numbers_by_name(rows)
        return None

    connections: dict[TenantLimit, int] = {}
    for kind, tables in _TABLES.items():
        limits = await select(tables.limits(store), match_specs.TENANT_LIMITS)
        if limits is None:
            return None
        if not limits:
            continue
        counts = await select(tables.counts, match_specs.TENANT_CONNECTIONS)
        if counts is None:
            return None
        for name, limit in limits.items():
            if limit >= 0:  # A negative value means that there is no limit.
                connections[TenantLimit(kind, name, limit)] = counts.get(name, 0)
    return connections


async def count_users(send_calls: CallSender, store: MetadataStore | None) -> int | None:
    """Return the number of users, or None if it is unknown, as with LDAP or OAuth."""
    setting = RemoteCall("application", "get_env", (Atom("rabbit"), Atom("auth_backends")))
    tables = _TABLES["user"].limits(store)
    size_calls = [RemoteCall("ets", "info", (Atom(table), Atom("size"))) for table in tables]
    backends, *sizes = await send_calls([setting, *size_calls])
    if backends != ("ok", ["rabbit_auth_backend_internal"]):
        return None
    return next((size for size in sizes if isinstance(size, int)), None)


def _parse_numbers_by_name(rows: list[Term]) -> dict[str, int] | None:
    numbers: dict[str, int] = {}
    for row in rows:
        match row:
            case (bytes(name), int(number)):
                numbers[name.decode(errors="replace")] = number
            case _:
                return None
    return numbers
