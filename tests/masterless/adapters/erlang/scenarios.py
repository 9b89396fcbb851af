"""States of a cluster of four Erlang nodes, and the findings that each state produces."""

from functools import cache

from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.snapshot import ProcessRow
from masterless.adapters.erlang.dist.terms import Atom, Pid
from masterless.adapters.erlang.health.checker import LASTS_US, ErlangHealthChecker
from masterless.adapters.erlang.readers.stopped_applications import NodeApplications
from masterless.adapters.erlang.replies import (
    BeamNodeState,
    MnesiaTable,
    UnreachableNodes,
    parse_blocking_lock,
)

A, B, C, D = (NodeId(f"{name}@h") for name in "abcd")
ALL = frozenset((A, B, C, D))
ONLY_D = frozenset((D,))
QUIZ = frozenset(("quiz",))
ALL_RESPOND = UnreachableNodes()
SERVER = ProcessRow(
    "<0.9.0>",
    "Quiz.Router",
    "quiz:init/1",
    "Quiz.Router.slow/1",
    200_000,
    0,
    0,
    queue_not_shrinking=True,
)
HUNG_SERVER = replace(SERVER, consumed_nothing=True, consumed_per_s=0.0)
SLOW_SERVER = replace(SERVER, queue=30_000, consumed_per_s=10.0, queue_not_shrinking=False)


def node(name, *, disconnected=(), mnesia_nodes=(), **fields):
    """Return the responses of a node that is connected to every peer except those in
    `disconnected`.

    `mnesia_nodes` are the nodes where Mnesia runs, and `fields` replace fields of the result.
    """
    schema = ALL if mnesia_nodes else frozenset()
    answers = BeamNodeState(
        ALL - {name, *disconnected}, mnesia_nodes=frozenset(mnesia_nodes), schema=schema
    )
    return answers._replace(**fields)


def nodes(*names, **options):
    return {name: node(name, **options) for name in names}


def without_d(**fields):
    """Return a cluster where Mnesia runs on a, b and c, which have lost the connection to d."""
    return nodes(A, B, C, disconnected=(D,), mnesia_nodes=(A, B, C), **fields)


def one_link_missing():
    return {A: node(A, disconnected=(C,)), B: node(B), C: node(C, disconnected=(A,)), D: node(D)}


def with_processes(**processes):
    """Return a healthy cluster that runs the given processes. Each keyword is the first letter of a
    node's name.
    """
    return {name: node(name, processes=processes.get(name[0], ())) for name in sorted(ALL)}


def with_applications(**states):
    """Return a cluster where every node runs the application `quiz`. Each keyword argument
    overrides the application state of one node.
    """
    runs = NodeApplications(runs=QUIZ | _BARE.runs)
    return {name: node(name, applications=states.get(name[0], runs)) for name in sorted(ALL)}


def changed(answers, name, **fields):
    return answers | {name: answers[name]._replace(**fields)}


def with_lock(transaction):
    """Return a cluster where two Mnesia transactions wait for a lock that a transaction on node b
    holds.
    """
    holder = (Atom("tid"), transaction, Pid(Atom(B), 620, 0, 7))
    waiter = (Atom("tid"), 30, Pid(Atom(A), 9, 0, 7))
    reply = (2, [Atom("score")] * 2, [waiter, (Atom("tid"), 31, None)], [waiter, holder])
    return changed(
        nodes(*ALL, mnesia_nodes=ALL), A, lock=parse_blocking_lock((Atom("value"), reply, []))
    )


def in_memory(*names):
    return MnesiaTable(frozenset(names), frozenset(names))


def on_disk(*names):
    return MnesiaTable(frozenset(names))


def own_schema(name, *tables, majority=False, **fields):
    """Return a cluster of one node whose Mnesia schema contains no other node."""
    table = in_memory(name)._replace(majority=majority)
    fields = {"schema": frozenset((name,)), "tables": dict.fromkeys(tables, table)} | fields
    return nodes(name, mnesia_nodes=(name,), **fields)


def _d_hangs(tables, **reads):
    return nodes(A, B, C, mnesia_nodes=ALL, tables=tables, reads=reads), UnreachableNodes(
        hung=ONLY_D
    )


def _c_split_off(**tables):
    options = {"schema": ALL - {D}, "tables": tables}
    rest = nodes(A, B, mnesia_nodes=(A, B), refused=frozenset(("sess",)), **options)
    return (rest | nodes(C, mnesia_nodes=(C,), **options),)


def _servers_wait_for_c():
    caller = replace(HUNG_SERVER, queue=90)
    root = replace(caller, process="<0.7.0>", name="quiz_score", queue=60)
    answers = with_processes(a=(caller,), b=(caller,), c=(root,))
    for name in (A, B):
        answers = changed(answers, name, waits={"<0.9.0>": frozenset((f"{C} <0.7.0>",))})
    return (answers,)


_IDLE = NodeApplications()
_BARE = NodeApplications(runs=frozenset(("kernel",)))
_GAVE_UP = NodeApplications(crashed=QUIZ)
_SCHEMA_KEPT = NodeApplications(schema_kept=True)
_MNESIA_RAN = NodeApplications(left_code=frozenset(("mnesia",)))
_D_DEAD = UnreachableNodes(down_members=ONLY_D)
_D_DROPPED = UnreachableNodes(hung=ONLY_D, down_members=ONLY_D)
_NO_EPMD = "no port mapper (epmd) answers at h"
_SESSIONS_ON_D = without_d(refused=frozenset(("sess",)), tables={"sess": in_memory(D)})
_MAJORITY = {"maj": MnesiaTable(frozenset((A, B, C)), majority=True)}

SCENARIOS = {
    "mnesia split": (nodes(A, B, mnesia_nodes=(A, B)) | nodes(C, D, mnesia_nodes=(C, D)),),
    "mnesia split, disconnected": (
        nodes(A, B, disconnected=(C, D), mnesia_nodes=(A, B))
        | nodes(C, D, disconnected=(A, B), mnesia_nodes=(C, D)),
    ),
    "mnesia split, one side has a RAM table": _c_split_off(sess=in_memory(C)),
    "mnesia split, both sides have RAM tables": _c_split_off(
        sess=in_memory(C), cart=in_memory(A, B)
    ),
    "mnesia split, one side has a disk table": _c_split_off(sess=on_disk(C)),
    "mnesia never joined": (own_schema(A, "sess") | own_schema(B, "sess"),),
    "copy holder never seen": (without_d(),),
    "copy holder dead": (without_d(), _D_DEAD),
    "two copy holders dead": (
        nodes(A, disconnected=(D,), mnesia_nodes=(A, B)),
        UnreachableNodes(down_members=ALL - {A, B}),
    ),
    "copy holder stuck": (without_d(), UnreachableNodes(hung=ONLY_D)),
    "copy holder stuck and dropped": (without_d(), _D_DROPPED),
    "newest copy dead": (without_d(refused=QUIZ), _D_DEAD),
    "newest copy stuck": (
        nodes(A, B, disconnected=(C, D), mnesia_nodes=(A, B), schema=ALL - {D}, refused=QUIZ),
        UnreachableNodes(hung=frozenset((C,)), down_members=frozenset((C,))),
    ),
    "newest copy stopped": (
        nodes(A, B, mnesia_nodes=(A, B), schema=ALL - {D}, refused=QUIZ)
        | nodes(C, schema=ALL - {D}),
    ),
    "newest copies dead and stopped": (
        nodes(A, B, mnesia_nodes=(A, B), refused=QUIZ) | nodes(C),
        _D_DEAD,
    ),
    "table loading": (changed(nodes(*ALL, mnesia_nodes=ALL), A, refused=QUIZ),),
    "only copy stuck": (_SESSIONS_ON_D, _D_DROPPED),
    "only copy lost": (_SESSIONS_ON_D, _D_DEAD),
    "no table majority": (
        nodes(A, disconnected=(B, C), mnesia_nodes=(A, D), tables=_MAJORITY)
        | nodes(D, mnesia_nodes=(A, D), tables=_MAJORITY),
        UnreachableNodes(down_members=frozenset((B, C))),
    ),
    "table majority left": (nodes(A, B, D, mnesia_nodes=(A, B, D), tables=_MAJORITY),),
    "hung node has no copies": _d_hangs({"game": on_disk(A, B)}),
    "hung node, copies unknown": _d_hangs({}),
    "hung node has all tables": _d_hangs({"quiz": on_disk(A, D)}),
    "hung node has some tables": _d_hangs({"quiz": on_disk(A, D), "game": on_disk(A, B)}),
    "hung node has an only copy": _d_hangs({"sess": in_memory(D), "game": on_disk(A, B)}, sess=D),
    "hung node has an only copy and others": _d_hangs(
        {"sess": in_memory(D), "quiz": on_disk(A, D)}, sess=D
    ),
    "lock held": (with_lock(20),),
    "mnesia stopped everywhere": (
        with_applications(a=_SCHEMA_KEPT, b=_SCHEMA_KEPT, c=_IDLE, d=_IDLE),
    ),
    "mnesia stopped without a schema": (
        with_applications(a=_MNESIA_RAN, b=_IDLE, c=_IDLE, d=_IDLE),
    ),
    "one link missing": (one_link_missing(),),
    "other cookie": (nodes(A, B, C, disconnected=(D,)), UnreachableNodes(other_cookie=ONLY_D), ALL),
    "only in epmd": (nodes(A, B, C, disconnected=(D,)), ALL_RESPOND, ALL),
    "former peer": (changed(nodes(A, B, C, disconnected=(D,)), A, disconnected=ONLY_D),),
    "node isolated": (
        nodes(A, B, C, disconnected=(D,))
        | {D: BeamNodeState(frozenset(), expected_peers=ALL - {D})},
    ),
    "node stuck": (nodes(A, B, C), UnreachableNodes(hung=ONLY_D)),
    "node full": (nodes(A, B, C), UnreachableNodes(full=ONLY_D)),
    "connection lost": (nodes(A, B, C), UnreachableNodes(lost={D: "no route to h"})),
    "never reached": (nodes(A, B, C), UnreachableNodes(never_reached=ONLY_D)),
    "specified node down": (nodes(A, B, C, disconnected=(D,)), UnreachableNodes(absent={D: ""})),
    "specified node unreachable": (
        nodes(A, B, C, disconnected=(D,)),
        UnreachableNodes(
            absent={D: f"{_NO_EPMD}, so d@h is not found"}, short_causes={D: _NO_EPMD}
        ),
    ),
    "mailbox stuck": (with_processes(b=(HUNG_SERVER,)),),
    "mailbox growing": (with_processes(b=(replace(SERVER, queue_grew=True),)),),
    "mailbox not shrinking": (with_processes(b=(SERVER,)),),
    "short mailbox stuck beside a long one": (
        with_processes(b=(SERVER, replace(HUNG_SERVER, name="db", process="<0.8.0>", queue=60))),
    ),
    "mailbox slow": (with_processes(b=(SLOW_SERVER,)),),
    "mailbox very slow": (with_processes(b=(replace(SLOW_SERVER, queue=60, consumed_per_s=0.5),)),),
    "servers wait for another": _servers_wait_for_c(),
    "application gave up": (with_applications(b=_GAVE_UP),),
    "application stopped": (with_applications(b=NodeApplications(left_code=QUIZ)),),
    "application runs nowhere": (
        with_applications(a=_GAVE_UP, b=NodeApplications(stopped=("quiz",)), c=_IDLE, d=_IDLE),
    ),
    "application starting": (with_applications(b=NodeApplications(starting=QUIZ)),),
    "application missing": (changed(with_applications(b=_BARE), B, named=True),),
}
"""The arguments of `diagnose`, by the name of the scenario."""


def diagnose(answers, unreachable=ALL_RESPOND, registered=frozenset()):
    """Return the problems that the health checks report at once, and those that they report after
    their confirmation delay.
    """
    judge = ErlangHealthChecker()
    first, _ = judge.check(answers, unreachable, registered, 1)
    lasting, unsettled = judge.check(answers, unreachable, registered, 1 + LASTS_US)
    assert not unsettled
    return first, lasting


@cache
def findings_of(scenario):
    return diagnose(*SCENARIOS[scenario])[1]
