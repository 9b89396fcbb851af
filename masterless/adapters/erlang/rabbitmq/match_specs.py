"""The arguments with which the adapter reads RabbitMQ's ETS tables."""

from __future__ import annotations

from typing import Final

from masterless.adapters.erlang.dist.terms import Atom, Term

QUEUES_MAX: Final = 1_000
"""Number of queues above which the rest are not checked. Classic queues are counted separately."""
KHEPRI: Final = Atom("rabbitmq_metadata")
STREAM_COORDINATOR: Final = Atom("rabbit_stream_coordinator")
_ROW, _SECOND, _ANY = Atom("$1"), Atom("$2"), Atom("_")
_NAME, _DURABLE, _OWNER, _PROCESS, _MIRRORS, _SYNCHRONIZED, _STATE, _TYPE, _TYPE_STATE = (
    (Atom("element"), position, _ROW) for position in (2, 3, 5, 7, 8, 9, 15, 20, 21)
)
"""Fields of the record `amqqueue`, which has 21 elements from RabbitMQ 3.8 to 4.3."""
_IS_SHARED: Final = (Atom("not"), (Atom("is_pid"), _OWNER))
"""A guard that excludes exclusive queues, which end with their connection."""
_IS_CLASSIC: Final = (Atom("=:="), _TYPE, Atom("rabbit_classic_queue"))
_REPLICATED: Final[Term] = [
    (_ROW, [(Atom("=/="), (Atom("size"), _ROW), 21)], [Atom("unknown")]),
    (
        _ROW,
        [_IS_SHARED, (Atom("not"), _IS_CLASSIC)],
        [((_NAME, _TYPE, _PROCESS, (Atom("map_get"), Atom("nodes"), _TYPE_STATE)),)],
    ),
]
"""A match specification that returns the name, type, process and members of each queue that isn't
classic. It also returns a row for each record that has an unknown layout.
"""
_CLASSIC: Final[Term] = [
    (
        _ROW,
        [_IS_SHARED, _IS_CLASSIC, _DURABLE],
        [((_NAME, _PROCESS, _MIRRORS, _SYNCHRONIZED, _STATE),)],
    )
]
_IS_AUTO_DELETE: Final = (Atom("element"), 4, _ROW)
_TRANSIENT: Final[Term] = [
    (
        _ROW,
        [_IS_SHARED, _IS_CLASSIC, (Atom("not"), _DURABLE), (Atom("not"), _IS_AUTO_DELETE)],
        [((_NAME, Atom("transient"), _PROCESS, _MIRRORS, _SYNCHRONIZED, _STATE),)],
    )
]
_STREAM_IDS: Final[Term] = [
    (
        _ROW,
        [(Atom("=:="), _TYPE, Atom("rabbit_stream_queue"))],
        [((_NAME, (Atom("map_get"), Atom("name"), _TYPE_STATE)),)],
    )
]
"""A match specification that returns each stream's name, and the ID of its replicas' processes."""
_ARGUMENTS, _POLICY, _OPERATOR_POLICY = ((Atom("element"), each, _ROW) for each in (6, 11, 12))
_IS_LOCAL_CLASSIC: Final[list[Term]] = [
    _IS_CLASSIC,
    (Atom("=:="), (Atom("node"), _PROCESS), (Atom("node"),)),
    (Atom("=:="), _STATE, Atom("live")),
    (Atom("orelse"), _DURABLE, (Atom("not"), _IS_AUTO_DELETE)),
]
_IS_LOCAL_QUORUM: Final[list[Term]] = [
    (Atom("=:="), _TYPE, Atom("rabbit_quorum_queue")),
    (Atom("=:="), (Atom("element"), 2, _PROCESS), (Atom("node"),)),
]
_SETTINGS: Final[Term] = [
    (_ROW, [_IS_SHARED, *guards], [((_NAME, _PROCESS, _ARGUMENTS, _POLICY, _OPERATOR_POLICY),)])
    for guards in (_IS_LOCAL_CLASSIC, _IS_LOCAL_QUORUM)
]
"""A match specification that returns the name, process, arguments and policies of each classic or
quorum queue that the local broker leads.
"""


def _ets_select_args(table: str, match_spec: Term) -> tuple[Term, ...]:
    return Atom(table), match_spec, QUEUES_MAX + 1


MNESIA_QUEUES: Final = (
    _ets_select_args("rabbit_durable_queue", _REPLICATED),
    _ets_select_args("rabbit_durable_queue", _CLASSIC),
    _ets_select_args("rabbit_queue", _CLASSIC),
    _ets_select_args("rabbit_queue", _TRANSIENT),
)
"""Only `rabbit_queue` has the mirrors, but it omits the queues of a broker that is down."""
KHEPRI_QUEUES: Final = (
    _ets_select_args("rabbit_khepri_queue", _REPLICATED),
    _ets_select_args("rabbit_khepri_queue", _CLASSIC),
    _ets_select_args("rabbit_khepri_queue", _TRANSIENT),
)
MNESIA_STREAMS: Final = _ets_select_args("rabbit_durable_queue", _STREAM_IDS)
KHEPRI_STREAMS: Final = _ets_select_args("rabbit_khepri_queue", _STREAM_IDS)
_KINDS: Final = 3
"""Number of kinds of queue that `QUEUES_MAX` limits separately."""
MNESIA_SETTINGS: Final = (Atom("rabbit_queue"), _SETTINGS, _KINDS * QUEUES_MAX)
KHEPRI_SETTINGS: Final = (Atom("rabbit_khepri_queue"), _SETTINGS, _KINDS * QUEUES_MAX)
_LENGTH_TIMEOUT_MS: Final = 1_000
CLASSIC_LENGTH: Final[tuple[Term, ...]] = (
    (Atom("info"), [Atom("messages_ready")]),
    _LENGTH_TIMEOUT_MS,
)
"""The arguments of `gen_server:call`, after the process, that return a classic queue's length."""
QUORUM_LENGTH: Final[tuple[Term, ...]] = (
    (Atom("rabbit_fifo"), Atom("overview"), []),
    _LENGTH_TIMEOUT_MS,
)
"""The arguments of `ra:local_query`, after the process, that return a quorum queue's figures."""
STREAM_PROCESSES: Final = (Atom("osiris_server_sup"), Atom("which_children"), 1_000)
"""Arguments of `gen_server:call` that list the local stream replicas. Unlike `which_children/1`, the
call has a timeout, because the supervisor can be waiting for another broker.
"""
REPLICAS_MAX: Final = 2 * QUEUES_MAX
RAFT_PROCESSES: Final[tuple[Term, ...]] = (Atom("ra_state"), [(_ROW, [], [_ROW])], REPLICAS_MAX)
RAFT_METRICS: Final[tuple[Term, ...]] = (
    Atom("ra_metrics"),
    [((_ROW, _ANY, _ANY, _ANY, _SECOND, Atom("$3"), _ANY), [], [((_ROW, Atom("$3"), _SECOND),)])],
    REPLICAS_MAX,
)
"""Arguments that select each replica's name, last index and commit index before RabbitMQ 3.13."""
APPLIED_INDEX: Final[tuple[Term, ...]] = ((Atom("erlang"), Atom("is_tuple"), []), 500)
"""The arguments of `ra:local_query`, after the process, for a query that copies no state. The
response to every query includes the index of the last entry that the replica has applied.
"""
RAFT_GROUPS: Final[tuple[Term, ...]] = (
    Atom("ra_leaderboard"),
    [((name, _ANY, _ANY), [], [Atom("$_")]) for name in (KHEPRI, STREAM_COORDINATOR)],
)
"""Arguments that select the name, leader and members of RabbitMQ's own Raft groups."""
LISTENERS: Final[tuple[Term, ...]] = (
    Atom("ranch_server"),
    [(((Atom("addr"), (Atom("acceptor"), _ANY, _ROW)), (_ANY, _SECOND)), [], [((_ROW, _SECOND),)])],
)
"""Arguments that select each listener's configured port and bound port. The bound port of a
suspended listener is `undefined`.
"""
LISTENER_LIMITS: Final[tuple[Term, ...]] = (
    Atom("ranch_server"),
    [(((Atom("max_conns"), (Atom("acceptor"), _ANY, _ANY)), _ANY), [], [Atom("$_")])],
)
"""Arguments that select each listener's name, and the connections that each of its supervisors accepts."""
_MAX_CONNECTIONS: Final = b"max-connections"
_VHOST_LIMITS_KEY: Final = (_ROW, b"vhost-limits", _ANY)
_VHOST_LIMIT: Final = (_MAX_CONNECTIONS, _SECOND)
_BOTH: Final[Term] = [((_ROW, _SECOND),)]
TENANT_LIMITS: Final[Term] = [
    ((_ANY, _VHOST_LIMITS_KEY, [_VHOST_LIMIT]), [], _BOTH),
    ((_ANY, _VHOST_LIMITS_KEY, [_VHOST_LIMIT, _ANY]), [], _BOTH),
    ((_ANY, _VHOST_LIMITS_KEY, [_ANY, _VHOST_LIMIT]), [], _BOTH),
    (
        (Atom("internal_user"), _ROW, _ANY, _ANY, _ANY, _SECOND),
        [(Atom("is_map_key"), _MAX_CONNECTIONS, _SECOND)],
        [((_ROW, (Atom("map_get"), _MAX_CONNECTIONS, _SECOND)),)],
    ),
]
"""A match specification that returns the name and the connection limit of each virtual host or user,
and no password hash. The only other limit of a virtual host is `max-queues`.
"""
TENANT_CONNECTIONS: Final[Term] = [
    ((_ROW, _SECOND), [(Atom("is_integer"), _SECOND)], _BOTH),
    ((_ANY, _ROW, _SECOND), [(Atom("is_integer"), _SECOND)], _BOTH),
]
"""A match specification that returns each name and count from a plain or a Mnesia table."""
PERMISSIONS_MAX: Final = 1_000
"""Number of permissions from which the users of each virtual host count as unknown."""
PERMISSIONS: Final[tuple[Term, ...]] = (
    [((Atom("user_permission"), (Atom("user_vhost"), _ROW, _SECOND), _ANY), [], _BOTH)],
    PERMISSIONS_MAX,
)
"""The arguments, after the table, that select each user with each virtual host that it may use."""
