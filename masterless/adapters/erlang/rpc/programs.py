"""Constant programs, in Erlang's abstract format, that a node evaluates to summarize its processes.

A node can have a million processes. Querying each would take one call per process, and listing all
of them would take megabytes. The node therefore sorts, counts and truncates the data itself, by
evaluating one of `PROGRAMS` with `erl_eval`, which every release includes. The programs consist of
read-only calls (`abstract_format.READS`). They iterate with compiled functions from `lists`, so nothing is
interpreted per process. `calls` rejects every other program.
"""

from __future__ import annotations

from typing import Final

from masterless.adapters.erlang.dist.terms import Atom, Term
from masterless.adapters.erlang.elixir.programs import APPLICATION_PROGRAMS
from masterless.adapters.erlang.rabbitmq.match_specs import REPLICAS_MAX
from masterless.adapters.erlang.rpc.abstract_format import (
    Constant,
    build_program,
    call,
    length_expr,
    literal,
    map_expr,
    process_info_expr,
    process_info_values_expr,
    repeat_per_process_expr,
    select_expr,
    take_expr,
    tuple_elements_expr,
    variable,
)

SLICE: Final = 20_000
"""Number of processes that one evaluation scans."""
TOP: Final = 10
"""Number of processes that are returned per metric."""
PAUSE_MS: Final = 200
"""Milliseconds between the two samples of the reduction counters, which are cumulative."""
CHILDREN_MAX: Final = 50
"""Maximum number of links that are returned per process. The rest are only counted."""
QUEUE_SAMPLES: Final = 50
"""Number of queue length samples per evaluation. They are 1 ms apart, so that a new message rarely
hides a handled one.
"""
SAMPLE: Final = 200
"""Number of processes that are searched for the children of very large supervisors."""

DETAILS: Final = [
    Atom("initial_call"),
    Atom("registered_name"),
    Atom("current_function"),
    Atom("message_queue_len"),
    Atom("memory"),
    Atom("reductions"),
]
SUPERVISED: Final = [
    Atom("initial_call"),
    Atom("registered_name"),
    Atom("message_queue_len"),
    Atom("total_heap_size"),
]
"""The `process_info` items for a supervised process. `memory` is omitted because it traverses all
links, which pauses a large supervisor.
"""


def _largest_values_expr(values: Term) -> Term:
    """Return an expression for the `TOP` largest values, as `[{Value, Pid}, ...]`."""
    pairs = call("lists", "zip", values, variable("Some"))
    return take_expr(call("lists", "reverse", call("lists", "sort", pairs)), TOP)


_NOW: Final = call("erlang", "monotonic_time", literal(Atom("microsecond")))
_DIFFERENCE: Final = map_expr("erlang", "-", variable("After"), variable("Before"))
BUSIEST: Final = build_program(
    (
        ("All", call("erlang", "processes")),
        ("Some", call("lists", "sublist", variable("All"), variable("From"), literal(SLICE))),
        ("Count", length_expr("Some")),
        ("Began", _NOW),
        ("Before", process_info_values_expr("reductions")),
        ("Queues", _largest_values_expr(process_info_expr("message_queue_len"))),
        ("Memory", _largest_values_expr(process_info_expr("memory"))),
        ("Slept", call("timer", "sleep", literal(PAUSE_MS))),
        ("Ended", _NOW),
        ("After", process_info_values_expr("reductions")),
        ("Work", _largest_values_expr(_DIFFERENCE)),
        ("Me", call("erlang", "self")),
    ),
    ("Began", "Ended", "Me", "Queues", "Memory", "Work"),
)
"""A program that returns the top processes by queue length, memory and reductions. `From` is the
1-based index of the first process to scan.
"""


def _process_details_program(info_keys: Constant) -> Term:
    """Build an Erlang expression that describes the local processes in the variable `Some`. It
    returns the given `process_info` items and the initial call of each process.
    """
    return build_program(
        (
            ("Count", length_expr("Some")),
            (
                "Infos",
                map_expr(
                    "erlang", "process_info", variable("Some"), repeat_per_process_expr(info_keys)
                ),
            ),
            ("Begun", map_expr("proc_lib", "translate_initial_call", variable("Some"))),
        ),
        ("Infos", "Begun"),
    )


DESCRIBED: Final = _process_details_program(DETAILS)
DESCRIBED_SUPERVISED: Final = _process_details_program(SUPERVISED)
TABLES: Final = build_program(
    (
        ("Some", call("ets", "all")),
        ("Count", length_expr("Some")),
        (
            "Words",
            map_expr("ets", "info", variable("Some"), repeat_per_process_expr(Atom("memory"))),
        ),
        ("First", _largest_values_expr(variable("Words"))),
    ),
    ("Count", "First"),
)
"""A program that returns the number of ETS tables, and the largest tables as `[{Words, Table},
...]`.
"""
MASTERS: Final = build_program(
    (("Masters", map_expr("application_controller", "get_master", variable("Some"))),),
    ("Masters",),
)
"""A program that returns the application master of each application in `Some`, or `undefined` if it
has none.
"""
LINKED: Final = build_program(
    (
        ("Count", length_expr("Some")),
        ("Links", process_info_values_expr("links", [])),
        ("Counts", map_expr("erlang", "length", variable("Links"))),
        (
            "First",
            map_expr("lists", "sublist", variable("Links"), repeat_per_process_expr(CHILDREN_MAX)),
        ),
    ),
    ("Counts", "First"),
)
"""A program that returns the link count and the first links of each local process in `Some`."""
SAMPLED: Final = build_program(
    (
        ("All", call("erlang", "processes")),
        ("Some", call("lists", "sublist", variable("All"), variable("From"), literal(SAMPLE))),
        ("Count", length_expr("Some")),
        ("Parents", process_info_expr("parent")),
    ),
    ("Some", "Parents"),
)
"""A program that returns `SAMPLE` processes, starting at the 1-based index `From`, and their
parents (OTP 25 and later).
"""
_SAMPLE_CLAUSE: Final = (
    Atom("clause"),
    1,
    [variable("_")],
    [],
    [call("timer", "sleep", literal(1)), process_info_values_expr("message_queue_len", -1)],
)
_ROUNDS: Final = call("lists", "duplicate", literal(QUEUE_SAMPLES), literal(0))
_SAMPLE_QUEUES: Final[Term] = (Atom("fun"), 1, (Atom("clauses"), [_SAMPLE_CLAUSE]))
WATCHED: Final = build_program(
    (
        ("Count", length_expr("Some")),
        ("Began", _NOW),
        ("Lengths", call("lists", "map", _SAMPLE_QUEUES, _ROUNDS)),
        ("Ended", _NOW),
    ),
    ("Began", "Ended", "Lengths"),
)
"""A program that repeatedly samples the queue length of each process in `Some`. The length is -1
after a process exits.
"""
MONITORS: Final = build_program(
    (
        ("Count", length_expr("Some")),
        ("Monitors", process_info_values_expr("monitors", [])),
        (
            "First",
            map_expr(
                "lists", "sublist", variable("Monitors"), repeat_per_process_expr(CHILDREN_MAX)
            ),
        ),
    ),
    ("First",),
)
"""A program that returns the monitors of each process in `Some`. A caller monitors a server while
it waits for the reply.
"""
WAITING: Final = 50
"""Maximum number of waiting Mnesia transactions whose details are returned."""


LOCKS: Final = build_program(
    (
        ("All", call("mnesia", "system_info", literal(Atom("lock_queue")))),
        ("Waiting", length_expr("All")),
        ("Some", take_expr(variable("All"), WAITING)),
        ("Count", length_expr("Some")),
        ("Locks", tuple_elements_expr(1, "Some")),
        ("Tables", tuple_elements_expr(1, "Locks")),
        ("Who", tuple_elements_expr(4, "Some")),
        ("Holders", tuple_elements_expr(5, "Some")),
    ),
    ("Waiting", "Tables", "Who", "Holders"),
)
"""A program that returns the number of Mnesia transactions that wait for a lock. For the first few,
it also returns the table, the waiter and the lock holder.
"""
_SLEEPS_FOR_LOCK: Final = (Atom("current_function"), (Atom("global"), Atom("random_sleep"), 1))
_LOCK_WAITERS: Final = select_expr(
    process_info_expr("current_function"), [(_SLEEPS_FOR_LOCK, [], [1])]
)
LOCK_WAITERS: Final = build_program(
    (
        ("All", call("lists", "reverse", call("erlang", "processes"))),
        ("Some", take_expr(variable("All"), SLICE)),
        ("Count", length_expr("Some")),
        ("Waiters", call("erlang", "length", _LOCK_WAITERS)),
    ),
    ("Waiters",),
)
"""A program that counts the processes that wait for a `global` lock, among the newest `SLICE`."""
_LOSS_ROW: Final = ((Atom("$1"), Atom("$2")), (Atom("_"), Atom("_"), Atom("$3")))
_LOSSES: Final = call(
    "ets",
    "select",
    literal(Atom("global_lost_connections")),
    literal([(_LOSS_ROW, [], [(([Atom("$1"), Atom("$2")], Atom("$3")),)])]),
)
LOSS_TIMERS: Final = build_program(
    (
        ("Some", _LOSSES),
        ("Count", length_expr("Some")),
        ("Pairs", tuple_elements_expr(1, "Some")),
        ("Remaining", map_expr("erlang", "read_timer", tuple_elements_expr(2, "Some"))),
    ),
    ("Pairs", "Remaining"),
)
"""A program that returns the nodes of each lost connection, and the milliseconds until `global`
forgets the loss.
"""

VIRTUAL_HOSTS: Final = build_program(
    (
        ("Some", call("rabbit_vhost", "list_names")),
        ("Alive", map_expr("rabbit_vhost_sup_sup", "is_vhost_alive", variable("Some"))),
    ),
    ("Some", "Alive"),
)
"""A program that returns RabbitMQ's virtual hosts, and whether each runs on the local node."""


def _counter_program(module: str, keys: list[Constant], fields: tuple[str, ...]) -> Term:
    """Return a program that lists the name (`$1`) and some counters of each matching process."""
    counters = Atom("$2")
    guards = [(Atom("is_map_key"), Atom(field), counters) for field in fields]
    row = (Atom("$1"), *((Atom("map_get"), Atom(field), counters) for field in fields))
    match_spec: Constant = [((key, counters), guards, [(row,)]) for key in keys]
    rows = select_expr(call("maps", "to_list", call(module, "overview")), match_spec)
    return build_program((("Some", take_expr(rows, REPLICAS_MAX)),), ("Some",))


RAFT_POSITIONS: Final = _counter_program(
    "ra_counters",
    [(Atom("$1"), Atom("_"))],
    ("last_written_index", "commit_index", "snapshot_index"),
)
STREAM_POSITIONS: Final = _counter_program(
    "osiris_counters",
    [(Atom("osiris_writer"), Atom("$1")), (Atom("osiris_replica"), Atom("$1"))],
    ("offset", "committed_offset"),
)
PROGRAMS: Final = (
    VIRTUAL_HOSTS,
    RAFT_POSITIONS,
    STREAM_POSITIONS,
    BUSIEST,
    DESCRIBED,
    TABLES,
    MASTERS,
    LINKED,
    DESCRIBED_SUPERVISED,
    SAMPLED,
    WATCHED,
    MONITORS,
    LOCKS,
    LOCK_WAITERS,
    LOSS_TIMERS,
    *APPLICATION_PROGRAMS,
)
