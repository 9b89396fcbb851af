"""The constant programs that a node evaluates to summarize the state of its application.

Each program filters its data on the node, so that the response stays small and contains neither the
state of a server nor the content of a message.
"""

from __future__ import annotations

from typing import Final

from tui.engines.erlang.dist.terms import Atom, Term
from tui.engines.erlang.rpc.abstract_format import (
    Constant,
    build_program,
    call,
    fun_reference_expr,
    literal,
    process_values,
    repeated,
    selected,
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
_ANY, _FIRST, _SECOND, _ROW = Atom("_"), Atom("$1"), Atom("$2"), Atom("$_")


def _length(name: str) -> Term:
    return call("erlang", "length", variable(name))


def _call_each_expr(module: str, function: str, items: Term, argument: Constant) -> Term:
    """Return an expression that calls `module:function(Item, argument)` for each item in `items`.

    The Erlang variable `Count` must contain the number of items.
    """
    reference = fun_reference_expr(module, function, 2)
    return call("lists", "zipwith", reference, items, repeated(argument))


INVENTORY: Final = build_program(
    (
        ("Status", call("init", "get_status")),
        ("Names", call("erlang", "registered")),
        ("Tables", selected(call("ets", "all"), [(_FIRST, [(Atom("is_atom"), _FIRST)], [_ROW])])),
    ),
    ("Status", "Names", "Tables"),
)
"""A program that returns whether the node is stopping, its registered names and its named tables."""
INIT_STATUS: Final = build_program((("Status", call("init", "get_status")),), ("Status",))
"""A program that returns whether the node is starting, has started or is stopping."""
TRAFFIC: Final = build_program(
    (
        ("All", call("erlang", "system_info", literal(Atom("dist_ctrl")))),
        ("Total", _length("All")),
        (
            "Some",
            selected(variable("All"), [((_ANY, _FIRST), [(Atom("is_port"), _FIRST)], [_ROW])]),
        ),
        ("Count", _length("Some")),
        ("Peers", tuple_elements_expr(1, "Some")),
        (
            "Counters",
            _call_each_expr(
                "inet",
                "getstat",
                tuple_elements_expr(2, "Some"),
                [Atom("send_cnt"), Atom("send_oct"), Atom("send_pend")],
            ),
        ),
    ),
    ("Total", "Peers", "Counters"),
)
"""A program that returns the number of connections, and the peer and counters of each TCP socket."""
RING_DIGESTS: Final = build_program(
    (
        ("Count", _length("Some")),
        ("Rings", _call_each_expr("ets", "lookup", variable("Some"), Atom("ring"))),
        ("Digests", _call_each_expr("erlang", "phash2", variable("Rings"), 2**32)),
        (
            "Sizes",
            call(
                "lists", "map", fun_reference_expr("erlang", "external_size", 1), variable("Rings")
            ),
        ),
    ),
    ("Digests", "Sizes"),
)
"""A program that returns a hash and the size in bytes of the libring ring in each table of `Some`."""
HORDE_STATUSES: Final = build_program(
    (
        (
            "Fields",
            call(
                "maps",
                "with",
                literal([Atom("members_info"), Atom("distribution_strategy")]),
                call("sys", "get_state", variable("Server")),
            ),
        ),
    ),
    ("Fields",),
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
SUSPECTS: Final = build_program(
    (
        ("All", call("erlang", "processes")),
        (
            "Infos",
            call(
                "lists",
                "zipwith",
                fun_reference_expr("erlang", "process_info", 2),
                variable("All"),
                call(
                    "lists",
                    "duplicate",
                    _length("All"),
                    literal([Atom("message_queue_len"), Atom("current_function")]),
                ),
            ),
        ),
        (
            "Busy",
            selected(call("lists", "zip", variable("Infos"), variable("All")), _HAS_PENDING_WORK),
        ),
        ("Some", call("lists", "sublist", variable("Busy"), literal(CANDIDATES_MAX))),
        ("Count", _length("Some")),
        (
            "Initial",
            call(
                "lists",
                "map",
                fun_reference_expr("proc_lib", "translate_initial_call", 1),
                variable("Some"),
            ),
        ),
        (
            "Rows",
            call(
                "lists",
                "zip3",
                variable("Initial"),
                variable("Some"),
                process_values("current_function"),
            ),
        ),
        (
            "Servers",
            call(
                "lists",
                "append",
                selected(variable("Rows"), _IS_SERVER),
                selected(variable("Rows"), _MAY_BE_SERVER),
            ),
        ),
        ("First", call("lists", "sublist", variable("Servers"), literal(SUSPECTS_MAX))),
    ),
    ("First",),
)
"""A program that returns the OTP servers that have a short queue or are starting a process, as
`[{InitialCall, Pid, CurrentFunction}, ...]`.
"""
QUEUED_CALLS: Final = build_program(
    (
        (
            "Queues",
            call(
                "lists",
                "zipwith",
                fun_reference_expr("erlang", "process_info", 2),
                variable("Servers"),
                call("lists", "duplicate", _length("Servers"), literal(Atom("message_queue_len"))),
            ),
        ),
        (
            "Some",
            selected(
                call("lists", "zip", variable("Queues"), variable("Servers")),
                [(((_ANY, _FIRST), _SECOND), [(Atom("=<"), _FIRST, SHORT_QUEUE_MAX)], [_SECOND])],
            ),
        ),
        ("Count", _length("Some")),
        (
            "Tags",
            call(
                "lists",
                "zipwith",
                fun_reference_expr("ets", "match_spec_run", 2),
                process_values("messages", []),
                call(
                    "lists",
                    "duplicate",
                    variable("Count"),
                    call("ets", "match_spec_compile", literal(_CALL_TAGS)),
                ),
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
        ("Count", _length("Some")),
        (
            "Newest",
            call(
                "lists", "map", fun_reference_expr("lists", "max", 1), process_values("links", [0])
            ),
        ),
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
    HORDE_STATUSES,
    SUSPECTS,
    QUEUED_CALLS,
    NEWEST_LINKS,
)
