"""The allow list of remote calls that masterless can send to an Erlang node.

Every function in `ALLOWED` is read-only. `erlang:statistics/1` is allowed only for items that don't
reset a since-last-call counter. The only permitted change removes the inspector's own name from a
hash ring (see `hash_rings`).

`encode_call` is the only function that encodes a call, and it rejects
calls that are not on the list. `ErlangLink` sends only these calls and ticks. Calls go to `rex`,
the server behind OTP's `rpc` module, which runs each call in a separate process.
"""

from __future__ import annotations

from struct import pack
from typing import Final, TypeAlias

from msgspec import Struct

from masterless.adapters.erlang.dist.terms import (
    ATOM_MAX,
    Atom,
    ErlangRef,
    Map,
    Pid,
    Term,
    encode_term,
)
from masterless.adapters.erlang.rabbitmq import match_specs as rabbitmq
from masterless.adapters.erlang.rpc.guard_programs import (
    BOOT_PROGRESS,
    LEAVE_RINGS_ON_DISCONNECT,
    RELAYED_BOOT_PROGRESS,
    REMOVE_NODE,
    REPORT_BOOT_PROGRESS,
    RING_MEMBERS,
    RING_PREFIX,
)
from masterless.adapters.erlang.rpc.programs import PROGRAMS

PASS_THROUGH: Final = b"p"
REG_SEND: Final = 6
ANYTHING: Final = None
"""Marks a function that is read-only for all arguments."""
Arguments = tuple[Term, ...]
LOCAL_SUPERVISOR_SUFFIX: Final = ".ProcessesSupervisor"
"""Suffix that Horde appends to a supervisor's name to name its node-local supervisor."""


class RemoteCall(Struct, frozen=True):
    module: str
    function: str
    arguments: Arguments = ()


class NoAnswer:
    """A placeholder for a call that produced no usable result, for example because the function
    doesn't exist on the node.
    """


NO_ANSWER: Final = NoAnswer()
UNREAD: Final = NoAnswer()
"""The result of a call whose response has an unknown term type or exceeds the decoder's limits."""
CallResult: TypeAlias = "Term | NoAnswer"


class CallNotAllowedError(Exception):
    """Raised for a call that is not on the allow list. It indicates a bug in masterless."""


def _allow_last_argument_in(*names: str) -> tuple[Arguments, ...]:
    """Return an allow-list entry that requires the last argument to be one of the given atoms."""
    return tuple((Atom(name),) for name in names)


HORDE_NAMES: Final[Term] = [
    ((Atom("$1"), Atom("$2"), Atom("_")), [], [((Atom("$1"), (Atom("node"), Atom("$2"))),)])
]
"""A match specification that returns each name in a Horde registry with the node of its process."""
LOCAL_HORDE_NAMES: Final[Term] = [
    (
        (Atom("$1"), Atom("$2"), Atom("_")),
        [(Atom("=:="), (Atom("node"), Atom("$2")), (Atom("node"),))],
        [((Atom("$1"), Atom("$2")),)],
    )
]
"""A match specification that returns the names in a Horde registry whose process runs on the local
node, each with its pid.
"""
_ROW_PID: Final = (Atom("element"), 2, Atom("$1"))
LOCAL_GLOBAL_NAMES: Final[Term] = [
    (
        Atom("$1"),
        [(Atom("=:="), (Atom("node"), _ROW_PID), (Atom("node"),))],
        [(((Atom("element"), 1, Atom("$1")), _ROW_PID),)],
    )
]
"""A match specification that returns the `global` names whose process runs on the local node, each
with its pid. The size of a row depends on the OTP release.
"""
PUBSUB_SCOPE: Final = Atom("Elixir.Phoenix.PubSub")
"""The `pg` scope in which each Phoenix.PubSub shard has a group."""
PERSISTENT_TERM: Final = ("persistent_term", "get", 1)
ADAPTER_SUFFIX: Final = ".Adapter"
"""Suffix of a PubSub's adapter name. No other key of `persistent_term` can be read."""
LOCAL_PRESENCES: Final[Term] = [
    (
        ((Atom("_"), Atom("$1"), Atom("_")), Atom("_"), Atom("_")),
        [(Atom("=:="), (Atom("node"), Atom("$1")), (Atom("node"),))],
        [Atom("true")],
    )
]
"""A match specification that selects the rows of a tracker's table whose process runs on the local
node.
"""
LOST_TABLE: Final = Atom("global_lost_connections")
LOST_NODES: Final[Term] = [(((Atom("$1"), Atom("$2")), Atom("_")), [], [Atom("$$")])]
"""A match specification that returns the two nodes of each lost connection. On OTP 25 and later,
`global` keeps the losses that other nodes report for an hour. Connections to shells are not
included.
"""
MNESIA_STATE: Final = Atom("mnesia_gvar")
RUNNING_NODES: Final[Term] = [(((Atom("current"), Atom("db_nodes")), Atom("$1")), [], [Atom("$1")])]
"""A match specification that returns the list of nodes that run Mnesia.
`mnesia:system_info(running_db_nodes)` returns the same list, but it makes a node on which Mnesia
has just stopped query all other nodes.
"""
READ_ELSEWHERE: Final[Term] = [
    (
        ((Atom("$1"), Atom("where_to_read")), Atom("$2")),
        [(Atom("=/="), Atom("$2"), (Atom("node"),))],
        [((Atom("$1"), Atom("$2")),)],
    )
]
"""A match specification that returns the Mnesia tables that are read from another node. The node
`nowhere` means that the table can be neither read nor written.
"""
COPIES: Final[Term] = [
    (((Atom("$1"), Atom(key)), value), [], [((Atom("$1"), Atom(key), value),)])
    for key, value in (
        ("all_nodes", Atom("$2")),
        ("ram_copies", Atom("$2")),
        ("majority", Atom("true")),
        ("local_content", Atom("true")),
    )
]
"""A match specification that returns the locations and kinds of each Mnesia table's replicas."""
LOCKS_MAX: Final = 50
"""Maximum number of application locks that are read from the lock table of `global`."""


def _lock_query_arguments(comparison_op: str) -> Arguments:
    """Return the arguments for a query that selects the resource and the holders of each matching
    `global` lock.

    `comparison_op` is the comparison that filters the locks. It compares each lock's resource with the
    resource that the `global` module uses for its own lock.
    """
    row, guard = (
        (Atom("$1"), Atom("_"), Atom("$2")),
        (Atom(comparison_op), Atom("$1"), Atom("global")),
    )
    return Atom("global_locks"), [(row, [guard], [((Atom("$1"), Atom("$2")),)])]


REGISTRY_LOCK: Final = RemoteCall("ets", "select", _lock_query_arguments("=:="))
APPLICATION_LOCKS: Final = RemoteCall("ets", "select", (*_lock_query_arguments("=/="), LOCKS_MAX))
CONNECTION_IDS: Final = RemoteCall(
    "erlang", "nodes", (Atom("visible"), Map(((Atom("connection_id"), Atom("true")),)))
)
ALARMS_TIMEOUT_MS: Final = 1_000
ALLOWED: Final[dict[tuple[str, str, int], tuple[Arguments, ...] | None]] = {
    ("erlang", "nodes", 0): ANYTHING,
    ("erlang", "nodes", 1): _allow_last_argument_in("known", "connected"),
    ("erlang", "nodes", 2): (CONNECTION_IDS.arguments,),
    ("erlang", "statistics", 1): _allow_last_argument_in("run_queue"),
    ("erlang", "memory", 0): ANYTHING,
    ("erlang", "system_info", 1): _allow_last_argument_in(
        "otp_release",
        "version",
        "process_count",
        "process_limit",
        "start_time",
        "schedulers_online",
        "port_count",
        "port_limit",
        "wordsize",
        "atom_count",
        "atom_limit",
        "check_io",
    ),
    ("erlang", "time_offset", 0): ANYTHING,
    ("erlang", "convert_time_unit", 3): ANYTHING,
    ("erlang", "registered", 0): ANYTHING,
    ("erlang", "whereis", 1): ANYTHING,
    ("application", "which_applications", 0): ANYTHING,
    # Lists the loaded, started and running applications, and how each was started.
    ("application", "info", 0): ANYTHING,
    ("application", "get_key", 2): _allow_last_argument_in("mod", "vsn"),
    ("application", "get_env", 2): (
        (Atom("kernel"), Atom("connect_all")),
        (Atom("kernel"), Atom("net_tickintensity")),
        (Atom("kernel"), Atom("prevent_overlapping_partitions")),
        (Atom("kernel"), Atom("distributed")),
        (Atom("kernel"), Atom("permissions")),
        (Atom("mnesia"), Atom("dir")),
        (Atom("rabbit"), Atom("cluster_partition_handling")),
        (Atom("rabbit"), Atom("auth_backends")),
        (Atom("rabbit"), Atom("loopback_users")),
        (Atom("rabbit"), Atom("tcp_listeners")),
        (Atom("rabbit"), Atom("ssl_listeners")),
        (Atom("rabbit"), Atom("connection_max")),
        (Atom("rabbit"), Atom("ranch_connection_max")),
    ),
    ("code", "get_mode", 0): ANYTHING,
    ("erlang", "module_loaded", 1): ANYTHING,
    ("init", "get_argument", 1): _allow_last_argument_in("connect_all", "mnesia", "proto_dist"),
    ("net_kernel", "longnames", 0): ANYTHING,
    ("net_kernel", "get_net_ticktime", 0): ANYTHING,
    ("global", "registered_names", 0): ANYTHING,
    ("global", "whereis_name", 1): ANYTHING,
    ("pg", "which_groups", 0): ANYTHING,
    ("pg", "get_members", 1): ANYTHING,
    ("pg", "which_groups", 1): ((PUBSUB_SCOPE,),),
    ("pg", "get_members", 2): ANYTHING,
    ("erlang", "process_info", 2): _allow_last_argument_in(
        "message_queue_len", "links", "registered_name", "initial_call"
    ),
    ("net_kernel", "nodes_info", 0): ANYTHING,
    ("ets", "lookup", 2): _allow_last_argument_in("ring"),
    ("mnesia", "system_info", 1): _allow_last_argument_in("db_nodes", "tables"),
    # Returns the function that started a process, as OTP recorded it.
    ("proc_lib", "translate_initial_call", 1): ANYTHING,
    # For libcluster's supervisor, this lists topologies and strategies without their configuration.
    ("supervisor", "which_children", 1): ANYTHING,
    ("supervisor", "count_children", 1): ANYTHING,
    ("gen_server", "call", 3): (rabbitmq.STREAM_PROCESSES, rabbitmq.CLASSIC_LENGTH),
    # In Horde 0.10, the first call returns part of the server's state, and the second queries only
    # the node-local supervisor.
    ("Elixir.Horde.Cluster", "members", 1): ANYTHING,
    ("Elixir.Horde.ProcessesSupervisor", "count_children", 1): ANYTHING,
    # These calls return the size of an ETS table and run a match specification on it.
    ("Elixir.Horde.Registry", "count", 1): ANYTHING,
    ("Elixir.Horde.Registry", "select", 2): ((HORDE_NAMES,), (LOCAL_HORDE_NAMES,)),
    # Returns the names of one process from an ETS table.
    ("Elixir.Horde.Registry", "keys", 2): ANYTHING,
    # In Swarm 3.4, this returns the whole registry, so it is called only if the table is small.
    ("Elixir.Swarm", "registered", 0): ANYTHING,
    ("ets", "info", 2): _allow_last_argument_in("size"),
    ("ets", "select_count", 2): ((LOCAL_PRESENCES,),),
    ("ets", "select", 2): (
        (LOST_TABLE, LOST_NODES),
        (MNESIA_STATE, READ_ELSEWHERE),
        (MNESIA_STATE, COPIES),
        (MNESIA_STATE, RUNNING_NODES),
        (RING_MEMBERS,),
        (Atom("global_names"), LOCAL_GLOBAL_NAMES),
        REGISTRY_LOCK.arguments,
        rabbitmq.RAFT_GROUPS,
        rabbitmq.LISTENERS,
        rabbitmq.LISTENER_LIMITS,
        (rabbitmq.TENANT_LIMITS,),
        (rabbitmq.TENANT_CONNECTIONS,),
    ),
    ("ets", "select", 3): (
        APPLICATION_LOCKS.arguments,
        *rabbitmq.MNESIA_QUEUES,
        *rabbitmq.KHEPRI_QUEUES,
        rabbitmq.RAFT_PROCESSES,
        rabbitmq.RAFT_METRICS,
        rabbitmq.MNESIA_STREAMS,
        rabbitmq.KHEPRI_STREAMS,
        rabbitmq.MNESIA_SETTINGS,
        rabbitmq.KHEPRI_SETTINGS,
        rabbitmq.PERMISSIONS,
    ),
    # These calls go only to a RabbitMQ broker, and only the maintenance check can contact a peer.
    ("rabbit", "is_running", 0): ANYTHING,
    ("rabbit", "is_booting", 0): ANYTHING,
    ("ra", "member_overview", 2): ANYTHING,
    ("ra", "local_query", 3): (rabbitmq.QUORUM_LENGTH, rabbitmq.APPLIED_INDEX),
    ("ranch_server", "count_connections", 1): ANYTHING,
    ("ranch_server", "get_connections_sups", 1): ANYTHING,
    ("rabbit_alarm", "get_alarms", 1): ((ALARMS_TIMEOUT_MS,),),
    ("rabbit_ff_registry", "is_enabled", 1): _allow_last_argument_in("khepri_db"),
    ("rabbit_maintenance", "is_being_drained_local_read", 1): ANYTHING,
    ("rabbit_node_monitor", "read_cluster_status", 0): ANYTHING,
}
"""The allowed calls. Each (module, function, arity) maps to the permitted trailing arguments, or to
`ANYTHING`.
"""
EVALUATE: Final = ("erl_eval", "expr", 2)
"""The evaluator. It is allowed only for the read-only `PROGRAMS` and for `guard_programs`."""
IS_FILE: Final = ("filelib", "is_regular", 1)
SCHEMA_FILE: Final = "/schema.DAT"
"""Path suffix of Mnesia's schema file, the only file whose existence can be checked."""
NODES: Final = RemoteCall("erlang", "nodes")
KNOWN: Final = RemoteCall("erlang", "nodes", (Atom("known"),))
CONNECTED: Final = RemoteCall("erlang", "nodes", (Atom("connected"),))
RUN_QUEUE: Final = RemoteCall("erlang", "statistics", (Atom("run_queue"),))
MEMORY: Final = RemoteCall("erlang", "memory")
REGISTERED: Final = RemoteCall("erlang", "registered")
APPLICATIONS: Final = RemoteCall("application", "which_applications")
CONNECT_ALL: Final = RemoteCall("application", "get_env", (Atom("kernel"), Atom("connect_all")))
TICK_INTENSITY: Final = RemoteCall(
    "application", "get_env", (Atom("kernel"), Atom("net_tickintensity"))
)
PREVENTS_OVERLAPS: Final = RemoteCall(
    "application", "get_env", (Atom("kernel"), Atom("prevent_overlapping_partitions"))
)
CONNECT_ALL_FLAG: Final = RemoteCall("init", "get_argument", (Atom("connect_all"),))
LONG_NAMES: Final = RemoteCall("net_kernel", "longnames")
PROTOCOL_FLAG: Final = RemoteCall("init", "get_argument", (Atom("proto_dist"),))
TICK_TIME: Final = RemoteCall("net_kernel", "get_net_ticktime")
TIME_OFFSET: Final = RemoteCall("erlang", "time_offset")
NAMES: Final = RemoteCall("global", "registered_names")
NAMES_TABLE: Final = Atom("global_names")
GROUPS: Final = RemoteCall("pg", "which_groups")
GROUPS_TABLE: Final = Atom("pg")
STARTED: Final = RemoteCall("application", "info")
CODE_MODE: Final = RemoteCall("code", "get_mode")
DISTRIBUTED: Final = RemoteCall("application", "get_env", (Atom("kernel"), Atom("distributed")))
PERMISSIONS: Final = RemoteCall("application", "get_env", (Atom("kernel"), Atom("permissions")))
MNESIA_DIRECTORY: Final = RemoteCall("application", "get_env", (Atom("mnesia"), Atom("dir")))
MNESIA_FLAGS: Final = RemoteCall("init", "get_argument", (Atom("mnesia"),))
MNESIA_NODES: Final = RemoteCall("ets", "select", (MNESIA_STATE, RUNNING_NODES))
MNESIA_SCHEMA: Final = RemoteCall("mnesia", "system_info", (Atom("db_nodes"),))
MNESIA_TABLES: Final = RemoteCall("mnesia", "system_info", (Atom("tables"),))
MNESIA_ELSEWHERE: Final = RemoteCall("ets", "select", (MNESIA_STATE, READ_ELSEWHERE))
MNESIA_WAITING: Final = RemoteCall("ets", "info", (Atom("mnesia_lock_queue"), Atom("size")))
MNESIA_COPIES: Final = RemoteCall("ets", "select", (MNESIA_STATE, COPIES))
SWARM_NAMES: Final = RemoteCall("Elixir.Swarm", "registered")


def system_info_call(item: str) -> RemoteCall:
    """Return a call to `erlang:system_info/1`."""
    return RemoteCall("erlang", "system_info", (Atom(item),))


def to_microseconds_call(native_time: int) -> RemoteCall:
    """Return a call that converts a time from the node's native unit to microseconds."""
    return RemoteCall(
        "erlang", "convert_time_unit", (native_time, Atom("native"), Atom("microsecond"))
    )


def whereis(name: Atom) -> RemoteCall:
    return RemoteCall("erlang", "whereis", (name,))


def callback_module_call(application: Atom) -> RemoteCall:
    """Return a call that looks up an application's callback module as `{ok, {Module, Args}}`.
    Library applications have none.
    """
    return RemoteCall("application", "get_key", (application, Atom("mod")))


def module_loaded_call(module: Atom) -> RemoteCall:
    return RemoteCall("erlang", "module_loaded", (module,))


def schema_file_check_call(directory: str) -> RemoteCall:
    """Return a call that checks whether a directory on the node contains Mnesia's schema."""
    return RemoteCall("filelib", "is_regular", ([*map(ord, f"{directory}{SCHEMA_FILE}")],))


def global_whereis_call(name: Term) -> RemoteCall:
    """Return a call that looks up the process of a globally registered name."""
    return RemoteCall("global", "whereis_name", (name,))


def group_members_call(group: Term) -> RemoteCall:
    """Return a call that lists the members of a process group on all nodes."""
    return RemoteCall("pg", "get_members", (group,))


def initial_call_query(process: Pid) -> RemoteCall:
    """Build a remote call that looks up the function with which a process started. The call must be
    sent to the node that runs the process.
    """
    return RemoteCall("proc_lib", "translate_initial_call", (process,))


def which_children_call(supervisor: Atom) -> RemoteCall:
    return RemoteCall("supervisor", "which_children", (supervisor,))


def count_children_call(supervisor: Pid) -> RemoteCall:
    """Return a call that counts a supervisor's children, as `[{Kind, Count}, ...]`."""
    return RemoteCall("supervisor", "count_children", (supervisor,))


def horde_members_call(horde: Atom) -> RemoteCall:
    """Return a call that lists the members of a Horde registry or supervisor. The name must belong
    to a Horde process.
    """
    return RemoteCall("Elixir.Horde.Cluster", "members", (horde,))


def horde_child_count_call(horde: Atom) -> RemoteCall:
    """Return a call that counts a Horde supervisor's children on the called node."""
    local_supervisor = Atom(
        f"{horde[: ATOM_MAX - len(LOCAL_SUPERVISOR_SUFFIX)]}{LOCAL_SUPERVISOR_SUFFIX}"
    )
    return RemoteCall("Elixir.Horde.ProcessesSupervisor", "count_children", (local_supervisor,))


def horde_name_count_call(registry: Atom) -> RemoteCall:
    """Return a call that counts the names in a Horde registry."""
    return RemoteCall("Elixir.Horde.Registry", "count", (registry,))


def table_size_call(table: Atom) -> RemoteCall:
    """Return a call that counts the rows of an ETS table."""
    return RemoteCall("ets", "info", (table, Atom("size")))


def presence_count_call(table: Atom) -> RemoteCall:
    """Build a remote call that counts the presences in one Phoenix tracker shard. Only the
    presences of the node that receives the call are counted.
    """
    return RemoteCall("ets", "select_count", (table, LOCAL_PRESENCES))


def ring_members_call(table: Atom) -> RemoteCall:
    """Return the call that lists the members of the libring ring in an ETS table."""
    return RemoteCall("ets", "select", (table, RING_MEMBERS))


def remove_from_ring_call(table: Atom, member: str) -> RemoteCall:
    """Return the call that removes a member from the libring ring in an ETS table."""
    return RemoteCall(*REMOVE_NODE[:2], (Atom(table.removeprefix(RING_PREFIX)), Atom(member)))


LOST: Final = RemoteCall("ets", "select", (LOST_TABLE, LOST_NODES))


def eval_program_call(expression: Term, variables: list[Term]) -> RemoteCall:
    """Return a call that evaluates one of `PROGRAMS` with the bindings `[{Name, Value}, ...]`."""
    return RemoteCall("erl_eval", "expr", (expression, variables))


def relayed_boot_progress_call(node: str) -> RemoteCall:
    """Return the call with which a peer of `node` reads the progress of that node's boot."""
    bindings: list[Term] = [(Atom("Node"), Atom(node)), (Atom("Report"), REPORT_BOOT_PROGRESS)]
    return eval_program_call(RELAYED_BOOT_PROGRESS, bindings)


READ_BOOT: Final = eval_program_call(BOOT_PROGRESS, [])
WATCH_DISCONNECT: Final = eval_program_call(LEAVE_RINGS_ON_DISCONNECT, [])


def is_call_allowed(request: RemoteCall, own_name: str | None = None) -> bool:
    """Return whether a call may be sent over a connection that has the node name `own_name`."""
    arguments = request.arguments
    key = (request.module, request.function, len(arguments))
    if key == EVALUATE:
        match arguments:
            case (_, [("Node", Atom() as node), _]) if request == relayed_boot_progress_call(node):
                return True
            case _:
                return arguments[0] in PROGRAMS or request in (READ_BOOT, WATCH_DISCONNECT)
    if key == REMOVE_NODE:
        return arguments[1] == own_name
    if key == IS_FILE:
        suffix = [*map(ord, SCHEMA_FILE)]
        return isinstance(arguments[0], list) and arguments[0][-len(suffix) :] == suffix
    if key == PERSISTENT_TERM:
        return isinstance(arguments[0], Atom) and arguments[0].endswith(ADAPTER_SUFFIX)
    if key not in ALLOWED:
        return False
    suffixes = ALLOWED[key]
    return suffixes is None or any(arguments[-len(suffix) :] == suffix for suffix in suffixes)


def encode_call(request: RemoteCall, sender: Pid, reference: ErlangRef) -> bytes:
    """Encode a call as a length-prefixed distribution message.

    Raises CallNotAllowedError if the call is not on the allow list, and TermError if it can't be
    encoded.
    """
    if not is_call_allowed(request, sender.node):
        raise CallNotAllowedError(
            f"{request.module}:{request.function} is not on the allow list of read-only calls"
        )
    call = (
        Atom("call"),
        Atom(request.module),
        Atom(request.function),
        list(request.arguments),
        sender,
    )
    control = encode_term((REG_SEND, sender, Atom(""), Atom("rex")))
    message = encode_term((Atom("$gen_call"), (sender, reference), call))
    return pack(">I", 1 + len(control) + len(message)) + PASS_THROUGH + control + message
