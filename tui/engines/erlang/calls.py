"""Calls to an Erlang node: an allow-list of all that is ever asked.

Every function here reads and changes nothing (`erlang:statistics/1` only for what it does not count
from the last call on). `call_bytes` is the one place where a call is put into bytes, and it refuses what
is not on the list; `ErlangLink` sends nothing but what comes from it, and ticks. A call goes to `rex`, the
server that OTP's own `rpc` module asks, which runs each in a process of its own.
"""

from __future__ import annotations

from struct import pack
from typing import Final, TypeAlias

from msgspec import Struct

from tui.engines.erlang.dist.terms import ATOM_MAX, Atom, ErlangRef, Pid, Term, encode_term
from tui.engines.erlang.programs import PROGRAMS

PASS_THROUGH: Final = b"p"
REG_SEND: Final = 6
ANYTHING: Final = None
"""Whatever the arguments: the function changes nothing for any."""
Arguments = tuple[Term, ...]
LOCAL_SUPERVISOR_SUFFIX: Final = ".ProcessesSupervisor"
"""What Horde adds to a supervisor's name for the part that runs on one node."""


class RemoteCall(Struct, frozen=True):
    module: str
    function: str
    arguments: Arguments = ()


class NoAnswer:
    """A question that the node could not answer: no such function, nothing there."""


NO_ANSWER: Final = NoAnswer()
UNREAD: Final = NoAnswer()
"""It did answer, with a term of a kind that is not known here, or a larger one than is read."""
CallAnswer: TypeAlias = "Term | NoAnswer"


class ForbiddenError(Exception):
    """A call that is not on the list: a mistake in this program."""


def _words(*words: str) -> tuple[Arguments, ...]:
    """Arguments that end with one of these words."""
    return tuple((Atom(word),) for word in words)


HORDE_NAMES: Final[Term] = [
    (
        (Atom("$1"), Atom("$2"), Atom("_")),
        [],
        [((Atom("$1"), (Atom("node"), Atom("$2"))),)],
    )
]
"""A match specification: of each name of a registry, the name and the node of its process."""
LOCAL_PRESENCES: Final[Term] = [
    (
        ((Atom("_"), Atom("$1"), Atom("_")), Atom("_"), Atom("_")),
        [(Atom("=:="), (Atom("node"), Atom("$1")), (Atom("node"),))],
        [Atom("true")],
    )
]
"""A match specification: rows of a tracker's table whose process runs on the node itself."""
LOST_TABLE: Final = Atom("global_lost_connections")
LOST_NODES: Final[Term] = [(((Atom("$1"), Atom("$2")), Atom("_")), [], [Atom("$$")])]
"""A match specification: of each connection that was lost in the mesh, between whom. `global` keeps that for an
hour (OTP 25 and later) of what others tell it; shells are not among them."""
MNESIA_STATE: Final = Atom("mnesia_gvar")
RUNNING_NODES: Final[Term] = [(((Atom("current"), Atom("db_nodes")), Atom("$1")), [], [Atom("$1")])]
"""A match specification: where Mnesia runs, as one list. `mnesia:system_info(running_db_nodes)` tells the same, but
has a node where it was just stopped ask all others."""
READ_ELSEWHERE: Final[Term] = [
    (
        ((Atom("$1"), Atom("where_to_read")), Atom("$2")),
        [(Atom("=/="), Atom("$2"), (Atom("node"),))],
        [((Atom("$1"), Atom("$2")),)],
    )
]
"""A match specification: Mnesia's tables that are read from another node than this; `nowhere`: nor written."""
COPIES: Final[Term] = [
    (((Atom("$1"), Atom(key)), value), [], [((Atom("$1"), Atom(key), value),)])
    for key, value in (
        ("all_nodes", Atom("$2")),
        ("ram_copies", Atom("$2")),
        ("majority", Atom("true")),
        ("local_content", Atom("true")),
    )
]
"""A match specification: of each of Mnesia's tables, on which nodes its copies are, and of which kind."""
RING_PREFIX: Final = "libring_"
"""Prefix of the registered name and the ETS table of each libring ring."""
RING_MEMBERS: Final[Term] = [
    ((Atom("ring"), Atom("$1")), [], [(Atom("map_get"), Atom("nodes"), Atom("$1"))])
]
"""A match specification that returns the members of a libring ring without its tokens."""
ALLOWED: Final[dict[tuple[str, str, int], tuple[Arguments, ...] | None]] = {
    ("erlang", "nodes", 0): ANYTHING,
    ("erlang", "nodes", 1): _words("known", "connected"),
    ("erlang", "statistics", 1): _words("run_queue"),
    ("erlang", "memory", 0): ANYTHING,
    ("erlang", "system_info", 1): _words(
        "otp_release",
        "version",
        "process_count",
        "process_limit",
        "start_time",
        "schedulers_online",
        "port_count",
        "port_limit",
        "wordsize",
    ),
    ("erlang", "time_offset", 0): ANYTHING,
    ("erlang", "convert_time_unit", 3): ANYTHING,
    ("erlang", "registered", 0): ANYTHING,
    ("erlang", "whereis", 1): ANYTHING,
    ("application", "which_applications", 0): ANYTHING,
    # All that were loaded, started and run, with how they were started.
    ("application", "info", 0): ANYTHING,
    ("application", "get_key", 2): _words("mod"),
    ("application", "get_env", 2): (
        (Atom("kernel"), Atom("connect_all")),
        (Atom("kernel"), Atom("net_tickintensity")),
        (Atom("kernel"), Atom("distributed")),
        (Atom("kernel"), Atom("permissions")),
        (Atom("mnesia"), Atom("dir")),
    ),
    ("code", "get_mode", 0): ANYTHING,
    ("erlang", "module_loaded", 1): ANYTHING,
    ("init", "get_argument", 1): _words("connect_all", "mnesia"),
    ("net_kernel", "get_net_ticktime", 0): ANYTHING,
    ("global", "registered_names", 0): ANYTHING,
    ("global", "whereis_name", 1): ANYTHING,
    ("pg", "which_groups", 0): ANYTHING,
    ("pg", "get_members", 1): ANYTHING,
    ("mnesia", "system_info", 1): _words("db_nodes", "tables"),
    # Which module's code began a process, from what OTP noted of it then.
    ("proc_lib", "translate_initial_call", 1): ANYTHING,
    # Of libcluster's supervisor: topologies and strategies, without their configuration.
    ("supervisor", "which_children", 1): ANYTHING,
    ("supervisor", "count_children", 1): ANYTHING,
    # Horde 0.10: a request that gives back a part of the state, and the one supervisor of this node.
    ("Elixir.Horde.Cluster", "members", 1): ANYTHING,
    ("Elixir.Horde.ProcessesSupervisor", "count_children", 1): ANYTHING,
    # The size of a table, and a match specification over it.
    ("Elixir.Horde.Registry", "count", 1): ANYTHING,
    ("Elixir.Horde.Registry", "select", 2): ((HORDE_NAMES,),),
    # Swarm 3.4: its table as a list. It is asked when its size is known to be small.
    ("Elixir.Swarm", "registered", 0): ANYTHING,
    ("ets", "info", 2): _words("size"),
    ("ets", "select_count", 2): ((LOCAL_PRESENCES,),),
    ("ets", "select", 2): (
        (LOST_TABLE, LOST_NODES),
        (MNESIA_STATE, READ_ELSEWHERE),
        (MNESIA_STATE, COPIES),
        (MNESIA_STATE, RUNNING_NODES),
        (RING_MEMBERS,),
    ),
}
"""(module, function, arity), and what the arguments have to end with, where that matters."""
EVALUATE: Final = ("erl_eval", "expr", 2)
"""Allowed for `PROGRAMS` alone, which consist of calls that read."""
IS_FILE: Final = ("filelib", "is_regular", 1)
SCHEMA_FILE: Final = "/schema.DAT"
"""No other file is asked for."""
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
CONNECT_ALL_FLAG: Final = RemoteCall("init", "get_argument", (Atom("connect_all"),))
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


def system(what: str) -> RemoteCall:
    """erlang:system_info(what)."""
    return RemoteCall("erlang", "system_info", (Atom(what),))


def in_microseconds(native: int) -> RemoteCall:
    """A time in the node's own unit, in ours."""
    return RemoteCall("erlang", "convert_time_unit", (native, Atom("native"), Atom("microsecond")))


def whereis(name: Atom) -> RemoteCall:
    return RemoteCall("erlang", "whereis", (name,))


def callback_module_of(application: Atom) -> RemoteCall:
    """{ok, {module, arguments}} of what an application begins with; a library has none."""
    return RemoteCall("application", "get_key", (application, Atom("mod")))


def is_loaded(module: Atom) -> RemoteCall:
    return RemoteCall("erlang", "module_loaded", (module,))


def schema_file(place: str) -> RemoteCall:
    """Whether Mnesia's schema is in this directory of the node."""
    return RemoteCall("filelib", "is_regular", ([*map(ord, f"{place}{SCHEMA_FILE}")],))


def global_whereis(name: Term) -> RemoteCall:
    """The process of a name that is registered in the whole cluster."""
    return RemoteCall("global", "whereis_name", (name,))


def members_of(group: Term) -> RemoteCall:
    """The processes of a group, on all nodes."""
    return RemoteCall("pg", "get_members", (group,))


def initial_call_of(process: Pid) -> RemoteCall:
    """The initial call of a process, which has to run on the node that is asked."""
    return RemoteCall("proc_lib", "translate_initial_call", (process,))


def children_of(supervisor: Atom) -> RemoteCall:
    return RemoteCall("supervisor", "which_children", (supervisor,))


def count_children_of(supervisor: Pid) -> RemoteCall:
    """[{kind, how many}, ...] of a supervisor's children."""
    return RemoteCall("supervisor", "count_children", (supervisor,))


def horde_members(horde: Atom) -> RemoteCall:
    """The members of a registry or supervisor. Its process has to be Horde's."""
    return RemoteCall("Elixir.Horde.Cluster", "members", (horde,))


def horde_children(horde: Atom) -> RemoteCall:
    """The number of a supervisor's children on the node that is asked."""
    own = Atom(f"{horde[: ATOM_MAX - len(LOCAL_SUPERVISOR_SUFFIX)]}{LOCAL_SUPERVISOR_SUFFIX}")
    return RemoteCall("Elixir.Horde.ProcessesSupervisor", "count_children", (own,))


def horde_count(registry: Atom) -> RemoteCall:
    """The number of names that a registry knows."""
    return RemoteCall("Elixir.Horde.Registry", "count", (registry,))


def horde_names(registry: Atom) -> RemoteCall:
    """A registry's names, and where their processes run."""
    return RemoteCall("Elixir.Horde.Registry", "select", (registry, HORDE_NAMES))


def table_size(table: Atom) -> RemoteCall:
    """The number of a table's rows."""
    return RemoteCall("ets", "info", (table, Atom("size")))


def count_local_presences(table: Atom) -> RemoteCall:
    """The number of presences in a tracker's shard that belong to processes of the node that is asked."""
    return RemoteCall("ets", "select_count", (table, LOCAL_PRESENCES))


def ring_members(table: Atom) -> RemoteCall:
    """Return the call that lists the members of the libring ring in an ETS table."""
    return RemoteCall("ets", "select", (table, RING_MEMBERS))


LOST: Final = RemoteCall("ets", "select", (LOST_TABLE, LOST_NODES))


def program(expression: Term, variables: list[Term]) -> RemoteCall:
    """One of `PROGRAMS`, with its [{name, value}, ...]."""
    return RemoteCall("erl_eval", "expr", (expression, variables))


def is_allowed(question: RemoteCall) -> bool:
    given = question.arguments
    key = (question.module, question.function, len(given))
    if key == EVALUATE:
        return given[0] in PROGRAMS
    if key == IS_FILE:
        end = [*map(ord, SCHEMA_FILE)]
        return isinstance(given[0], list) and given[0][-len(end) :] == end
    if key not in ALLOWED:
        return False
    ends = ALLOWED[key]
    return ends is None or any(given[-len(end) :] == end for end in ends)


def call_bytes(question: RemoteCall, myself: Pid, number: ErlangRef) -> bytes:
    """A question as it goes on the wire, its length before it. Raises ForbiddenError, TermError."""
    if not is_allowed(question):
        raise ForbiddenError(f"{question.module}:{question.function} is nothing that a reader asks")
    call = (
        Atom("call"),
        Atom(question.module),
        Atom(question.function),
        list(question.arguments),
        myself,
    )
    control = encode_term((REG_SEND, myself, Atom(""), Atom("rex")))
    message = encode_term((Atom("$gen_call"), (myself, number), call))
    return pack(">I", 1 + len(control) + len(message)) + PASS_THROUGH + control + message
