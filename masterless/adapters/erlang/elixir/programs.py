"""The constant programs that a node evaluates to summarize the state of its application.

Each program filters its data on the node, so that the response stays small and contains neither the
state of a server nor the content of a message.
"""

from __future__ import annotations

from typing import Final

from masterless.adapters.erlang.dist.terms import Atom, Term
from masterless.adapters.erlang.rpc.abstract_format import (
    Constant,
    build_program,
    call,
    length_expr,
    literal,
    map_expr,
    process_info_values_expr,
    repeat_per_process_expr,
    select_expr,
    take_expr,
    tuple_elements_expr,
    variable,
)

SHORT_QUEUE_MAX: Final = 49
"""Longest mailbox that is searched for calls. `processes` samples the length of longer mailboxes."""
CANDIDATES_MAX: Final = 2_000
"""Maximum number of processes with pending work whose initial call is checked."""
SUSPECTS_MAX: Final = 64
"""Maximum number of servers whose mailbox is searched for calls."""
STARTING_CHILD: Final = ("sync_start", "sync_start_link", "sync_start_monitor", "sync_wait")
"""The functions of `proc_lib` in which a process waits for the `init` of a process that it starts.
"""
MACHINES_MAX: Final = 16
"""Maximum number of idle state machines whose callers are examined."""
_ANY, _FIRST, _SECOND, _ROW = Atom("_"), Atom("$1"), Atom("$2"), Atom("$_")


def _process_infos_expr(pids_var: str, items: Constant) -> Term:
    """Return an expression for `process_info(Pid, items)` of each pid in the list variable `pids_var`."""
    arguments = call("lists", "duplicate", length_expr(pids_var), literal(items))
    return map_expr("erlang", "process_info", variable(pids_var), arguments)


def _proplist_values_expr(pairs: Term, key: Constant) -> Term:
    """Return an expression for the values that `key` has in a list of `{Key, Value}` tuples."""
    return select_expr(pairs, [((key, _FIRST), [], [_FIRST])])


INVENTORY: Final = build_program(
    (
        ("Status", call("init", "get_status")),
        ("Names", call("erlang", "registered")),
        (
            "Tables",
            select_expr(call("ets", "all"), [(_FIRST, [(Atom("is_atom"), _FIRST)], [_ROW])]),
        ),
    ),
    ("Status", "Names", "Tables"),
)
"""A program that returns whether the node is stopping, its registered names and its named tables."""
INIT_STATUS: Final = build_program((("Status", call("init", "get_status")),), ("Status",))
"""A program that returns whether the node is starting, has started or is stopping."""
_SEND_COUNTERS: Final = repeat_per_process_expr(
    [Atom("send_cnt"), Atom("send_oct"), Atom("send_pend")]
)
TRAFFIC: Final = build_program(
    (
        ("All", call("erlang", "system_info", literal(Atom("dist_ctrl")))),
        ("Total", length_expr("All")),
        (
            "Some",
            select_expr(variable("All"), [((_ANY, _FIRST), [(Atom("is_port"), _FIRST)], [_ROW])]),
        ),
        ("Count", length_expr("Some")),
        ("Peers", tuple_elements_expr(1, "Some")),
        ("Counters", map_expr("inet", "getstat", tuple_elements_expr(2, "Some"), _SEND_COUNTERS)),
    ),
    ("Total", "Peers", "Counters"),
)
"""A program that returns the number of connections, and the peer and counters of each TCP socket."""
RING_DIGESTS: Final = build_program(
    (
        ("Count", length_expr("Some")),
        (
            "Rings",
            map_expr("ets", "lookup", variable("Some"), repeat_per_process_expr(Atom("ring"))),
        ),
        (
            "Digests",
            map_expr("erlang", "phash2", variable("Rings"), repeat_per_process_expr(2**32)),
        ),
        ("Sizes", map_expr("erlang", "external_size", variable("Rings"))),
    ),
    ("Digests", "Sizes"),
)
"""A program that returns a hash and the size in bytes of the libring ring in each table of `Some`."""
PRESENCE_DIGESTS: Final = build_program(
    (
        ("Count", length_expr("Some")),
        ("Clocks", map_expr("ets", "select", variable("Some"), variable("Selections"))),
        ("Totals", map_expr("erlang", "length", variable("Clocks"))),
        ("Sorted", map_expr("lists", "sort", variable("Clocks"))),
        (
            "Digests",
            map_expr("erlang", "phash2", variable("Sorted"), repeat_per_process_expr(2**32)),
        ),
    ),
    ("Totals", "Digests"),
)
"""A program that applies one of the match specifications in `Selections` to each table of `Some`, and
returns the number and a hash of each one's results.
"""
_HORDE_STATE: Final = call("sys", "get_state", variable("Server"))
_HORDE_FIELDS: Final = literal([Atom("members_info"), Atom("distribution_strategy")])
HORDE_STATUSES: Final = build_program(
    (("Fields", call("maps", "with", _HORDE_FIELDS, _HORDE_STATE)),), ("Fields",)
)
"""A program that returns the member statuses and the distribution strategy of the Horde supervisor
`Server`. Horde has no function that returns them.
"""
_HAS_PENDING_WORK: Final[Constant] = [
    (
        ([(_ANY, _FIRST), _ANY], _SECOND),
        [(Atom(">"), _FIRST, 0), (Atom("=<"), _FIRST, SHORT_QUEUE_MAX)],
        [_SECOND],
    ),
    *(
        (([_ANY, (_ANY, (Atom("proc_lib"), Atom(function), _ANY))], _SECOND), [], [_SECOND])
        for function in STARTING_CHILD
    ),
]
_IS_SERVER: Final[Constant] = [
    (((_ANY, Atom("init"), 1), _ANY, _ANY), [], [_ROW]),
    (((Atom("supervisor"), _ANY, _ANY), _ANY, _ANY), [], [_ROW]),
]
_MAY_BE_SERVER: Final[Constant] = [
    (
        ((_FIRST, _SECOND, _ANY), _ANY, _ANY),
        [
            (Atom("=/="), _FIRST, Atom("proc_lib")),
            (Atom("=/="), _FIRST, Atom("supervisor")),
            (Atom("=/="), _SECOND, Atom("init")),
        ],
        [_ROW],
    )
]
"""Matches the other processes that OTP started. An Agent is among them, because it reports the
function that created its state as its initial call.
"""
_CALL_TAGS: Final[Constant] = [((Atom("$gen_call"), _FIRST, _ANY), [], [_FIRST])]
_IS_IDLE_MACHINE: Final[Constant] = [
    (([(_ANY, 0), (_ANY, (Atom("gen_statem"), Atom(function), _ANY))], _FIRST), [], [_FIRST])
    for function in ("loop", "loop_receive", "loop_hibernate")  # The name depends on the release.
]
_MONITOR_COUNT: Final[Constant] = [
    (
        ((_ANY, _FIRST), _SECOND),
        [(Atom("=/="), _FIRST, [])],
        [(((Atom("length"), _FIRST), _SECOND),)],
    )
]
_IS_HIBERNATING: Final[Constant] = [
    (([(_ANY, 0), (_ANY, (Atom("erlang"), Atom("hibernate"), 3))], _FIRST), [], [_FIRST])
]
"""Before OTP 28, a hibernating process doesn't show which behaviour it runs."""
_CALLBACK_MODULE: Final[Constant] = [
    ((_FIRST, Atom("init"), 1), [], [_FIRST]),
    (_ANY, [], [Atom("undefined")]),
]


def _most_monitored_pids_expr(pids_var: str, limit: int) -> Term:
    """Return an expression for the monitored processes in the list variable `pids_var`, starting with
    the one that has the most monitors.
    """
    watched = call(
        "lists", "zip", _process_infos_expr(pids_var, Atom("monitored_by")), variable(pids_var)
    )
    ranked = call("lists", "reverse", call("lists", "sort", select_expr(watched, _MONITOR_COUNT)))
    return select_expr(take_expr(ranked, limit), [((_ANY, _FIRST), [], [_FIRST])])


def _only_gen_statems_expr(pids_var: str) -> Term:
    """Return an expression for the processes in the list variable `pids_var` whose callback module is
    that of a `gen_statem`.
    """
    initial_calls = map_expr("proc_lib", "translate_initial_call", variable(pids_var))
    modules = select_expr(initial_calls, _CALLBACK_MODULE)
    functions = call("lists", "duplicate", length_expr(pids_var), literal(Atom("callback_mode")))
    arities = call("lists", "duplicate", length_expr(pids_var), literal(0))
    flags = map_expr("erlang", "function_exported", modules, functions, arities)
    return _proplist_values_expr(call("lists", "zip", flags, variable(pids_var)), Atom("true"))


_CURRENT_FUNCTIONS: Final = process_info_values_expr("current_function")
_KNOWN_SERVERS: Final = select_expr(variable("Rows"), _IS_SERVER)
_POSSIBLE_SERVERS: Final = select_expr(variable("Rows"), _MAY_BE_SERVER)
SUSPECTS: Final = build_program(
    (
        ("All", call("erlang", "processes")),
        (
            "Infos",
            _process_infos_expr("All", [Atom("message_queue_len"), Atom("current_function")]),
        ),
        ("Pairs", call("lists", "zip", variable("Infos"), variable("All"))),
        ("Hibernating", select_expr(variable("Pairs"), _IS_HIBERNATING)),
        ("Watched", _most_monitored_pids_expr("Hibernating", SUSPECTS_MAX)),
        ("Awake", select_expr(variable("Pairs"), _IS_IDLE_MACHINE)),
        ("Idle", call("lists", "append", variable("Awake"), _only_gen_statems_expr("Watched"))),
        ("Machines", _most_monitored_pids_expr("Idle", MACHINES_MAX)),
        ("Busy", select_expr(variable("Pairs"), _HAS_PENDING_WORK)),
        ("Some", take_expr(variable("Busy"), CANDIDATES_MAX)),
        ("Count", length_expr("Some")),
        ("Initial", map_expr("proc_lib", "translate_initial_call", variable("Some"))),
        ("Rows", call("lists", "zip3", variable("Initial"), variable("Some"), _CURRENT_FUNCTIONS)),
        ("Servers", call("lists", "append", _KNOWN_SERVERS, _POSSIBLE_SERVERS)),
        ("First", take_expr(variable("Servers"), SUSPECTS_MAX)),
    ),
    ("First", "Machines"),
)
"""A program that returns the OTP servers that have a short queue or are starting a process, as
`[{InitialCall, Pid, CurrentFunction}, ...]`. It also returns the idle state machines that the most
processes monitor.
"""
_IS_LOCAL: Final = (Atom("=:="), (Atom("node"), _FIRST), (Atom("node"),))
_SERVER_INFO: Final = call(
    "erlang", "process_info", variable("Server"), literal([Atom("monitored_by"), Atom("memory")])
)
WATCHERS: Final = build_program(
    (
        ("Info", _SERVER_INFO),
        (
            "All",
            call("lists", "append", _proplist_values_expr(variable("Info"), Atom("monitored_by"))),
        ),
        ("Pids", select_expr(variable("All"), [(_FIRST, [(Atom("is_pid"), _FIRST)], [_ROW])])),
        ("First", take_expr(variable("Pids"), SHORT_QUEUE_MAX)),
        ("Local", select_expr(variable("First"), [(_FIRST, [_IS_LOCAL], [_ROW])])),
        ("Functions", _process_infos_expr("Local", Atom("current_function"))),
        ("Bytes", _proplist_values_expr(variable("Info"), Atom("memory"))),
    ),
    ("First", "Functions", "Bytes"),
)
"""A program that returns the first processes that monitor `Server`, the current function of the
local ones, and a list with the size of `Server` in bytes.
"""
_POSTPONED_CALL_TAGS: Final[Constant] = [(((Atom("call"), _FIRST), _ANY), [], [_FIRST])]
POSTPONED_CALLS: Final = build_program(
    (
        ("Status", call("sys", "get_status", variable("Server"), literal(1_000))),
        ("Parts", call("lists", "last", call("erlang", "element", literal(4), variable("Status")))),
        (
            "Data",
            call(
                "lists",
                "append",
                take_expr(_proplist_values_expr(variable("Parts"), Atom("data")), 1),
            ),
        ),
        ("Events", call("lists", "last", _proplist_values_expr(variable("Data"), [*b"Postponed"]))),
        ("Tags", call("lists", "reverse", select_expr(variable("Events"), _POSTPONED_CALL_TAGS))),
        ("Total", length_expr("Tags")),
        ("Oldest", take_expr(variable("Tags"), SHORT_QUEUE_MAX)),
    ),
    ("Total", "Oldest"),
)
"""A program that returns the number of calls that the state machine `Server` has postponed, and the
`{Caller, Tag}` of the oldest ones. Its state and the requests stay on the node.
"""
_CALL_FILTER: Final = call("ets", "match_spec_compile", literal(_CALL_TAGS))
_CALL_FILTERS: Final = call("lists", "duplicate", variable("Count"), _CALL_FILTER)
QUEUED_CALLS: Final = build_program(
    (
        ("Queues", _process_infos_expr("Servers", Atom("message_queue_len"))),
        (
            "Some",
            select_expr(
                call("lists", "zip", variable("Queues"), variable("Servers")),
                [(((_ANY, _FIRST), _SECOND), [(Atom("=<"), _FIRST, SHORT_QUEUE_MAX)], [_SECOND])],
            ),
        ),
        ("Count", length_expr("Some")),
        (
            "Tags",
            map_expr(
                "ets", "match_spec_run", process_info_values_expr("messages", []), _CALL_FILTERS
            ),
        ),
    ),
    ("Some", "Tags"),
)
"""A program that returns those `Servers` that have a short queue, and the `{Caller, Tag}` of each
call in their mailboxes. The requests themselves stay on the node.
"""
NEWEST_LINKS: Final = build_program(
    (
        ("Count", length_expr("Some")),
        ("Newest", map_expr("lists", "max", process_info_values_expr("links", [0]))),
    ),
    ("Newest",),
)
"""A program that returns the highest pid that each process in `Some` is linked to. For a supervisor,
this is the child that it started last.
"""
APPLICATION_PROGRAMS: Final = (
    INVENTORY,
    INIT_STATUS,
    TRAFFIC,
    RING_DIGESTS,
    PRESENCE_DIGESTS,
    HORDE_STATUSES,
    SUSPECTS,
    WATCHERS,
    POSTPONED_CALLS,
    QUEUED_CALLS,
    NEWEST_LINKS,
)
