"""Finds the client ports of a broker that have reached their connection limit.

RabbitMQ raises no alarm for this, and the port still accepts TCP connections. A port has two limits.
Ranch, the library that accepts connections, lets new clients wait when each supervisor of a listener is
full. Its setting is `ranch_connection_max`, or `connection_max` in older releases. Newer releases use
`connection_max` to reject the clients of an AMQP listener during their handshake.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from masterless.adapters.erlang.dist.terms import Atom
from masterless.adapters.erlang.rabbitmq import match_specs
from masterless.adapters.erlang.rabbitmq.state import FullListener
from masterless.adapters.erlang.readers.stopped_applications import CallSender
from masterless.adapters.erlang.replies import unwrap_ok
from masterless.adapters.erlang.rpc.calls import RemoteCall

_SETTING_CALLS: Final = tuple(
    RemoteCall("application", "get_env", (Atom("rabbit"), Atom(name)))
    for name in ("connection_max", "ranch_connection_max")
)
_NO_LIMIT: Final = ("undefined", ("ok", "infinity"))


async def read_full_listeners(
    send_calls: CallSender, amqp_ports: Collection[int]
) -> tuple[FullListener, ...] | None:
    """Return the listeners that accept no further client, or None if a response isn't understood."""
    settings = await send_calls([*_SETTING_CALLS])
    for response in settings:
        if response not in _NO_LIMIT and not isinstance(unwrap_ok(response), int):
            return None
    node_limit, ranch_limit = map(unwrap_ok, settings)
    if not isinstance(node_limit, int) and not isinstance(ranch_limit, int):
        return ()
    (rows,) = await send_calls([RemoteCall("ets", "select", match_specs.LISTENER_LIMITS)])
    if not isinstance(rows, list):
        return None
    ranch_setting = "ranch_connection_max" if isinstance(ranch_limit, int) else "connection_max"
    full: list[FullListener] = []
    for row in rows:
        match row:
            case ((_, (_, _, int(port)) as listener), supervisor_limit):
                functions = ("count_connections", "get_connections_sups")
                calls = [RemoteCall("ranch_server", name, (listener,)) for name in functions]
            case _:
                return None
        connections, supervisors = await send_calls(calls)
        if not isinstance(connections, int) or not isinstance(supervisors, list):
            return None
        limits: dict[str, int] = {}
        if isinstance(node_limit, int) and port in amqp_ports:
            limits["connection_max"] = node_limit
        if isinstance(supervisor_limit, int) and supervisors:
            limits[ranch_setting] = supervisor_limit * len(supervisors)
        for setting, limit in limits.items():
            if connections >= limit:
                full.append(FullListener(port, limit, setting))
    return tuple(sorted(full))
