"""Reads the state of the RabbitMQ broker on one node.

Every call is local to the node. RabbitMQ's own status functions query all members, so they hang
while one member is paused and would reconnect the sides of a partition.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.values.members import NodeId
from tui.engines.erlang.dist.terms import Atom, Pid, Term
from tui.engines.erlang.rabbitmq import match_specs
from tui.engines.erlang.rabbitmq.state import Alarm, Broker, Phase, ReplicatedQueue
from tui.engines.erlang.readers.stopped_applications import Ask
from tui.engines.erlang.replies import atoms, items, node_names, parse_ets_select_rows
from tui.engines.erlang.rpc.calls import ALARMS_TIMEOUT_MS, CallAnswer, RemoteCall, whereis

FILE_ALARM: Final = "file_descriptor_limit"
_PARTITION_HANDLING: Final = RemoteCall(
    "application", "get_env", (Atom("rabbit"), Atom("cluster_partition_handling"))
)
_PHASE_CALLS: Final = (
    RemoteCall("rabbit", "is_running"),
    RemoteCall("rabbit", "is_booting"),
    whereis(Atom("rabbit_outside_app_process")),  # Restarts the broker after a partition.
    RemoteCall("rabbit_node_monitor", "read_cluster_status"),
)
_ALARMS: Final = RemoteCall("rabbit_alarm", "get_alarms", (ALARMS_TIMEOUT_MS,))
_TABLE_CALLS: Final = tuple(
    RemoteCall("ets", "select", arguments)
    for arguments in (
        match_specs.MNESIA_QUEUES,
        match_specs.KHEPRI_QUEUES,
        match_specs.RAFT_PROCESSES,
    )
)
_QUEUES: Final = "RabbitMQ's quorum queues and streams"


async def read_broker(node: NodeId, send_calls: Ask) -> tuple[Broker | None, dict[str, str]]:
    """Read the state of the RabbitMQ broker on a node.

    Return the state and a dictionary with the reason for each skipped check. The state is None if
    the node has no broker.
    """
    (setting,) = await send_calls([_PARTITION_HANDLING])
    match setting:
        case ("ok", Atom() as handling) | ("ok", (Atom() as handling, *_)):
            pass
        case ("ok", _):
            handling = Atom("ignore")
        case _:
            handling = None
    # A release that has no such setting is recognized by its top supervisor.
    if handling is None and not isinstance(
        (await send_calls([whereis(Atom("rabbit_sup"))]))[0], Pid
    ):
        return None, {}
    running, booting, restarter, status = await send_calls([*_PHASE_CALLS])
    if running not in ("true", "false"):
        return None, {}
    members = node_names(status[0]) if isinstance(status, tuple) and status else frozenset[NodeId]()
    broker = Broker(_phase(running, booting, restarter), str(handling or "ignore"), members)
    if broker.phase != "running":
        return broker, {}
    return await _read_running_broker(node, send_calls, broker)


def _phase(running: CallAnswer, booting: CallAnswer, restarter: CallAnswer) -> Phase:
    if running == "true":
        return "running"
    if booting == "true":
        return "starting"
    return "paused" if isinstance(restarter, Pid) else "stopped"


async def _read_running_broker(
    node: NodeId, call: Ask, broker: Broker
) -> tuple[Broker, dict[str, str]]:
    drained = RemoteCall("rabbit_maintenance", "is_being_drained_local_read", (Atom(node),))
    alarms, in_maintenance, in_mnesia, in_khepri, raft = await call(
        [_ALARMS, drained, *_TABLE_CALLS]
    )
    skipped: dict[str, str] = {}
    if not isinstance(alarms, list):
        skipped["RabbitMQ's alarms"] = "the alarm handler did not respond"
    rows = parse_ets_select_rows(in_mnesia)
    if rows is None:
        rows = parse_ets_select_rows(in_khepri)
    if rows is None:
        skipped[_QUEUES] = "the table of queues cannot be read"
    elif len(rows) > match_specs.QUEUES_MAX:
        skipped[_QUEUES] = f"only the first {match_specs.QUEUES_MAX:,} are read"
    processes = parse_ets_select_rows(raft)
    is_complete = processes is not None and len(processes) < match_specs.REPLICAS_MAX
    return broker._replace(
        alarms=frozenset(_parse_alarms(node, alarms)),
        queues=frozenset(_parse_queues(rows or [])),
        replicas=frozenset(atoms(processes or [])) if is_complete else None,
        in_maintenance=in_maintenance == "true",
    ), skipped


def _parse_alarms(node: NodeId, response: CallAnswer) -> Iterator[Alarm]:
    for entry in items(response):
        match entry:
            case (("resource_limit", Atom() as resource, Atom() as source), _):
                yield Alarm(str(resource), NodeId(str(source)))
            case (Atom() as name, _) if name == FILE_ALARM:
                yield Alarm(FILE_ALARM, node)
            case _:
                pass


def _parse_queues(rows: list[Term]) -> Iterator[ReplicatedQueue]:
    for row in rows:
        match row:
            case (("resource", bytes(host), "queue", bytes(name)), process, [_, *_] as members):
                yield ReplicatedQueue(
                    host.decode(errors="replace"),
                    name.decode(errors="replace"),
                    node_names(list(members)),
                    _parse_raft_server_name(process),
                )
            case _:
                pass


def _parse_raft_server_name(process: object) -> str:
    """Return the name from a quorum queue's `{Name, LeaderNode}` tuple.

    Return an empty string for a stream, which has a pid instead of the tuple.
    """
    match process:
        case (Atom() as name, _):
            return str(name)
        case _:
            return ""
