"""Tests of the health checks for Erlang clusters, with scripted responses from the nodes."""

import pytest
from msgspec.structs import replace

from masterless.adapters.erlang.health.checker import LASTS_US, ErlangHealthChecker
from masterless.adapters.erlang.health.mnesia import find_unavailable_tables
from masterless.adapters.erlang.readers.stopped_applications import NodeApplications
from masterless.adapters.erlang.replies import UnreachableNodes
from tests.masterless.adapters.erlang.scenarios import (
    ALL,
    ALL_RESPOND,
    ONLY_D,
    QUIZ,
    SCENARIOS,
    SERVER,
    SLOW_SERVER,
    A,
    B,
    C,
    D,
    changed,
    diagnose,
    findings_of,
    nodes,
    on_disk,
    one_link_missing,
    own_schema,
    with_applications,
    with_lock,
    with_processes,
)

D_STUCK = ("member-away", "node-stuck", "d")
ONLY_C_HAS_TABLE = ("queries-refused", "table-on-other-side", "ab")
WRITES_WAIT = ("writes-refused", "waits-for-stuck-node", "d")
READS_WAIT = ("queries-refused", "waits-for-only-copy", "d")
DIAGNOSES = {
    "mnesia split": [("data-diverges", "mnesia-split", "abcd")],
    "mnesia split, disconnected": [("data-diverges", "mnesia-split-disconnected", "abcd")],
    "mnesia split, one side has a RAM table": [
        ("data-diverges", "mnesia-split-only-copy", "abc"),
        ONLY_C_HAS_TABLE,
    ],
    "mnesia split, both sides have RAM tables": [
        ("data-diverges", "mnesia-split-needs-dump", "abc"),
        ONLY_C_HAS_TABLE,
    ],
    "mnesia split, one side has a disk table": [
        ("data-diverges", "mnesia-split", "abc"),
        ONLY_C_HAS_TABLE,
    ],
    "mnesia never joined": [("not-connected", "mnesia-never-joined", "ab")],
    "copy holder never seen": [("copies-missing", "copy-holder-stopped", "d")],
    "copy holder dead": [("copies-missing", "copy-holder-dead", "d")],
    "two copy holders dead": [("copies-missing", "copy-holder-dead", "cd")],
    "copy holder stuck": [("copies-missing", "copy-holder-stuck", "d")],
    "copy holder stuck and dropped": [("copies-missing", "copy-holder-stuck", "d")],
    "newest copy dead": [("queries-refused", "newest-copy-down", "d")],
    "newest copy stuck": [("queries-refused", "newest-copy-stuck", "c")],
    "newest copy stopped": [("queries-refused", "newest-copy-stopped", "c")],
    "newest copies dead and stopped": [("queries-refused", "newest-copy-down-or-stopped", "cd")],
    "table loading": [("queries-refused", "tables-loading", "a")],
    "only copy stuck": [("queries-refused", "only-copy-stuck", "d")],
    "only copy lost": [("queries-refused", "only-copy-lost", "d")],
    "no table majority": [("writes-refused", "no-table-majority", "bc")],
    "table majority left": [("copies-missing", "copy-holder-stopped", "c")],
    "hung node has no copies": [D_STUCK],
    "hung node, copies unknown": [WRITES_WAIT, D_STUCK],
    "hung node has all tables": [WRITES_WAIT, D_STUCK],
    "hung node has some tables": [WRITES_WAIT, D_STUCK],
    "hung node has an only copy": [READS_WAIT, D_STUCK],
    "hung node has an only copy and others": [READS_WAIT, D_STUCK],
    "lock held": [("queries-refused", "lock-held", "b")],
    "mnesia stopped everywhere": [("queries-refused", "mnesia-stopped-everywhere", "ab")],
    "mnesia stopped without a schema": [("queries-refused", "mnesia-stopped-without-schema", "a")],
    "one link missing": [("links-missing", "pair-not-connected", "ac")],
    "other cookie": [("links-missing", "cookie-differs", "d")],
    "only in epmd": [("not-connected", "only-in-epmd", "d")],
    "former peer": [("was-connected", "former-peer", "")],
    "node isolated": [("links-missing", "node-isolated", "d")],
    "node stuck": [D_STUCK],
    "node full": [("member-away", "node-full", "d")],
    "connection lost": [("member-away", "connection-lost", "d")],
    "never reached": [("out-of-reach", "reachable-by-peers", "d")],
    "specified node down": [("member-away", "node-down", "d")],
    "specified node unreachable": [("member-away", "node-unreachable", "d")],
    "mailbox stuck": [("messages-wait", "mailbox-stuck", "b")],
    "mailbox growing": [("messages-wait", "mailbox-growing", "b")],
    "mailbox not shrinking": [("messages-wait", "mailbox-not-shrinking", "b")],
    "short mailbox stuck beside a long one": [("messages-wait", "mailbox-stuck", "b")],
    "mailbox slow": [("messages-wait", "mailbox-slow", "b")],
    "mailbox very slow": [("messages-wait", "mailbox-slow", "b")],
    "servers wait for another": [("messages-wait", "mailbox-stuck", name) for name in "cab"],
    "application gave up": [("application-stopped", "stopped-on-some-nodes", "b")],
    "application stopped": [("application-stopped", "stopped-on-some-nodes", "b")],
    "application runs nowhere": [("application-stopped", "stopped-everywhere", "ab")],
    "application starting": [("application-stopped", "application-starting", "b")],
    "application missing": [("application-stopped", "application-missing", "b")],
}
"""The expected findings of each scenario, as (code, subcode, first letters of the affected nodes)."""
MUST_START = {
    "copy holder dead": "d",
    "two copy holders dead": "cd",
    "newest copy dead": "d",
    "newest copy stopped": "c",
    "newest copies dead and stopped": "cd",
    "only copy lost": "d",
    "no table majority": "bc",
}
NOTICES = {"not-connected", "was-connected", "out-of-reach"}


def initials(names):
    return "".join(name[0] for name in names)


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_diagnosis(scenario):
    first_poll, findings = diagnose(*SCENARIOS[scenario])
    assert [(f.code, f.subcode, initials(f.nodes)) for f in findings] == DIAGNOSES[scenario]
    assert initials(findings[0].must_start) == MUST_START.get(scenario, "")
    assert findings[0].alarm == (findings[0].code not in NOTICES)
    assert bool(first_poll) == (findings[0].code in {"messages-wait", *NOTICES})


def test_only_the_tables_of_a_hung_node_are_listed():
    assert "quiz" not in findings_of("hung node has all tables")[0].impact
    some = findings_of("hung node has some tables")[0].impact
    assert ("quiz" in some, "game" in some) == (True, False)
    assert "sess" in findings_of("hung node has an only copy")[0].next_step


def test_steps_after_a_split_list_the_tables_that_a_restart_would_empty():
    assert "sess" in findings_of("mnesia split, one side has a RAM table")[0].next_step
    step = findings_of("mnesia split, both sides have RAM tables")[0].next_step
    assert "cart" in step
    assert "sess" in step


def test_stuck_process_is_reported_before_one_with_more_messages():
    (finding,) = findings_of("short mailbox stuck beside a long one")
    assert "`db`" in finding.impact


def test_blocked_servers_refer_to_the_server_that_blocks_them():
    root, *blocked = findings_of("servers wait for another")
    assert "`quiz_score`" in root.impact
    assert ["`quiz_score`" in finding.cause for finding in blocked] == [True, True]


def test_lock_holder_is_identified():
    (finding,) = findings_of("lock held")
    assert "score" in finding.impact
    assert "<0.620.0>" in finding.cause


def test_error_of_an_unreachable_node_is_the_cause():
    _, unreachable = SCENARIOS["specified node unreachable"]
    (finding,) = findings_of("specified node unreachable")
    assert (finding.cause, finding.short_cause) == (
        unreachable.absent[D],
        unreachable.short_causes[D],
    )


IDLE = NodeApplications()
LIBRARY = NodeApplications(left_code=QUIZ)
STANDBY = NodeApplications(elsewhere=QUIZ, stopped=("quiz",))
NO_FINDINGS = {
    "healthy": (with_applications(),),
    "clean partition": (nodes(A, B, disconnected=(C, D)) | nodes(C, D, disconnected=(A, B)),),
    "stuck node already dropped": (
        nodes(A, B, C, disconnected=(D,)),
        UnreachableNodes(hung=ONLY_D),
    ),
    "mailbox shrinking": (with_processes(b=(replace(SERVER, queue_not_shrinking=False),)),),
    "mailbox empty in 20 s": (with_processes(b=(replace(SLOW_SERVER, queue=200),)),),
    "slow process is no server": (
        with_processes(b=(replace(SLOW_SERVER, initial_call="quiz:work/1"),)),
    ),
    "application used as a library": (
        with_applications(a=LIBRARY, b=LIBRARY, c=LIBRARY, d=LIBRARY),
    ),
    "node still booting": (
        changed(with_applications(b=NodeApplications(starting=QUIZ)), B, started_at=LASTS_US),
    ),
    "idle node might be a shell": (with_applications(b=IDLE),),
    "node has another role": (
        changed(with_applications(b=NodeApplications(runs=frozenset(("web",)))), B, named=True),
    ),
    "distributed application": (with_applications(b=STANDBY, c=STANDBY, d=STANDBY),),
    "nodes removed from the schema": (
        changed(
            with_applications(
                b=NodeApplications(left_code=frozenset(("mnesia",))),
                c=NodeApplications(schema_kept=True),
                d=IDLE,
            ),
            A,
            mnesia_nodes=frozenset((A,)),
            schema=frozenset((A,)),
        ),
    ),
}


@pytest.mark.parametrize("scenario", NO_FINDINGS)
def test_no_finding(scenario):
    assert diagnose(*NO_FINDINGS[scenario]) == ((), ())


def test_transient_problem_is_not_reported():
    judge, rest = ErlangHealthChecker(), (ALL_RESPOND, frozenset())
    assert judge.check(one_link_missing(), *rest, 1) == ((), True)
    assert judge.check(nodes(*ALL), *rest, 1 + LASTS_US) == ((), False)
    assert judge.check(one_link_missing(), *rest, 2 + LASTS_US) == ((), True)


def test_successive_short_locks_are_not_reported():
    judge = ErlangHealthChecker()
    for second in range(9):
        answers = with_lock(20 + second)
        assert judge.check(answers, ALL_RESPOND, frozenset(), 1 + second * 1_000_000)[0] == ()


@pytest.mark.parametrize(
    ("other", "is_reported"),
    [
        (own_schema(B, "sess", "cart"), True),
        (own_schema(B), True),
        (own_schema(B, "sess", majority=True), True),
        (own_schema(B, "sess", applications=NodeApplications(runs=frozenset({"observer"}))), True),
        (own_schema(B, "cart"), False),
        (own_schema(B, "sess", applications=NodeApplications(runs=QUIZ)), False),
        (own_schema(B, "sess", majority=True, applications=NodeApplications(runs=QUIZ)), False),
    ],
)
def test_separate_mnesia_schemas_are_a_notice_only_within_one_application(other, is_reported):
    _, findings = diagnose(own_schema(A, "sess") | other)
    assert [(f.subcode, f.alarm) for f in findings] == [
        ("mnesia-never-joined", False)
    ] * is_reported


@pytest.mark.parametrize("connected", [(A,), ()])
def test_cause_of_a_hung_node_that_a_peer_has_lost(connected):
    answers = nodes(A, B, C, disconnected=(D,)) | {n: nodes(A, B, C)[n] for n in connected}
    absent = {} if connected else {D: f"{D} is not responding"}
    checker, unreachable = ErlangHealthChecker(), UnreachableNodes(hung=ONLY_D, absent=absent)
    checker.check(answers, unreachable, frozenset(), 1)
    found, _ = checker.check(answers, unreachable, frozenset(), 1 + LASTS_US)
    assert [each.cause for each in found if each.code == "member-away"] == ["it is paused or hung"]


def test_unavailable_table_names_only_the_nodes_that_have_its_copies():
    tables = {"quiz": on_disk(A, C), "game": on_disk(A, D)}
    states = nodes(A, B, mnesia_nodes=(A, B), tables=tables, refused=frozenset(tables))
    game, quiz = find_unavailable_tables(states, frozenset())
    assert (game.nodes, quiz.nodes) == ((D,), (C,))
    assert "quiz" not in game.impact
