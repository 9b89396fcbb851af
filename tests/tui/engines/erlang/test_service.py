"""Troubles of the programs on Erlang nodes, from what the nodes answered."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.findings import Finding
from cluster.membership.members import NodeId
from cluster.snapshot import ProcessRow
from tui.engines.erlang.dist.terms import Atom, Pid
from tui.engines.erlang.health import LASTS_US, ErlangServiceJudge
from tui.engines.erlang.health_mnesia import LOCKED_US
from tui.engines.erlang.replies import BeamAnswers, MnesiaTable, Unheard, mnesia_lock
from tui.engines.erlang.stopped_applications import NodeApplications

A, B, C, D = (NodeId(f"{name}@h") for name in "abcd")
ALL = frozenset((A, B, C, D))
NONE = Unheard()


def node(
    name: NodeId, *, apart: tuple[NodeId, ...] = (), databases: tuple[NodeId, ...] = ()
) -> BeamAnswers:
    """A node of four: connected with all but these, Mnesia running on those."""
    schema = ALL if databases else frozenset[NodeId]()
    return BeamAnswers(ALL - {name, *apart}, databases=frozenset(databases), schema=schema)


def lasting(
    answers: Mapping[NodeId, BeamAnswers],
    unheard: Unheard = NONE,
    registered: frozenset[NodeId] = frozenset(),
    *,
    at_once: bool = False,
) -> list[Finding]:
    """What is told when it has been so for long enough."""
    judge = ErlangServiceJudge()
    assert bool(judge.judge(answers, unheard, registered, 1)[0]) == at_once
    troubles, unsettled = judge.judge(answers, unheard, registered, 1 + LASTS_US)
    assert not unsettled
    return list(troubles)


def test_mnesia_that_came_apart_keeps_two_databases_though_all_are_connected_again() -> None:
    sides = {A: (A, B), B: (A, B), C: (C, D), D: (C, D)}
    (trouble,) = lasting({name: node(name, databases=side) for name, side in sides.items()})
    assert trouble.code == "data-diverges"
    assert trouble.impact == (
        "Mnesia is split, a@h b@h | c@h d@h, and each side keeps its own data"
    )
    assert trouble.detail == "stop Mnesia on all nodes but those of the side to keep, then start it"
    assert trouble.nodes == (A, B, C, D)


def test_while_they_are_apart_the_same_is_to_be_done_after_they_are_connected() -> None:
    apart = {A: (C, D), B: (C, D), C: (A, B), D: (A, B)}
    sides = {A: (A, B), B: (A, B), C: (C, D), D: (C, D)}
    answers = {name: node(name, apart=apart[name], databases=sides[name]) for name in ALL}
    (trouble,) = lasting(answers)
    assert (
        trouble.detail
        == "when they are connected stop Mnesia on all nodes but those of the side to keep, then start it"
    )


def test_one_missing_link_is_named_with_those_who_see_both() -> None:
    answers = {A: node(A, apart=(C,)), B: node(B), C: node(C, apart=(A,)), D: node(D)}
    (trouble,) = lasting(answers)
    assert trouble.code == "links-missing"
    assert trouble.impact == "a@h and c@h are not connected; b@h and d@h see both"


def test_a_clean_split_is_no_missing_link() -> None:
    sides = {A: (C, D), B: (C, D), C: (A, B), D: (A, B)}
    assert lasting({name: node(name, apart=side) for name, side in sides.items()}) == []


def test_a_node_whose_copies_mnesia_counts_on_is_named_though_nobody_saw_it() -> None:
    here = (A, B, C)
    answers = {name: node(name, apart=(D,), databases=here) for name in here}
    (trouble,) = lasting(answers)
    assert (trouble.code, trouble.nodes) == ("copies-missing", (D,))
    assert trouble.impact == "Mnesia does not run on d@h"


def test_of_dead_nodes_with_copies_it_is_said_first_that_they_are_dead() -> None:
    answers = {name: node(name, apart=(D,), databases=(A, B, C)) for name in (A, B, C)}
    (trouble,) = lasting(answers, Unheard(missed=frozenset((D,))))
    assert trouble.impact == "d@h is dead; a@h, b@h and c@h still answer"
    assert trouble.detail == "start it; Mnesia counts on its copies"
    (trouble,) = lasting(
        {A: answers[A]._replace(databases=frozenset((A, B)))}, Unheard(missed=ALL - {A, B})
    )
    assert trouble.impact == "c@h and d@h are dead; a@h still answers"
    assert (trouble.code, trouble.must_start) == ("copies-missing", (C, D))


def test_of_a_paused_node_with_copies_it_is_said_first_that_it_is_silent() -> None:
    answers = {name: node(name, apart=(D,), databases=(A, B, C)) for name in (A, B, C)}
    paused = frozenset((D,))
    for unheard in (Unheard(stuck=paused), Unheard(stuck=paused, missed=paused)):
        (trouble,) = lasting(answers, unheard)
        assert trouble.impact == "d@h is paused or stuck; a@h, b@h and c@h still answer"
        assert trouble.detail == "end it and start again; kill -CONT would split Mnesia"


def test_what_is_over_at_once_is_not_told() -> None:
    judge = ErlangServiceJudge()
    broken = {A: node(A, apart=(C,)), B: node(B), C: node(C, apart=(A,)), D: node(D)}
    none = NONE, frozenset[NodeId]()
    assert judge.judge(broken, *none, 1) == ((), True)
    well = {name: node(name) for name in ALL}
    assert judge.judge(well, *none, 1 + LASTS_US) == ((), False)
    assert judge.judge(broken, *none, 2 + LASTS_US) == ((), True)


def test_a_peer_with_another_cookie_is_said_to_have_one() -> None:
    here = {name: node(name, apart=(D,)) for name in (A, B, C)}
    (trouble,) = lasting(here, Unheard(other_cookie=frozenset((D,))), registered=ALL)
    assert trouble.impact == "d@h has another cookie than a@h, b@h and c@h"
    assert trouble.alarm


def test_a_name_that_only_epmd_knows_is_mentioned_and_no_alarm() -> None:
    here = {name: node(name, apart=(D,)) for name in (A, B, C)}
    (trouble,) = lasting(here, registered=ALL, at_once=True)
    assert trouble.impact == "d@h is up too, and nobody here is connected with it"
    assert not trouble.alarm


SERVER = ProcessRow(
    "<0.9.0>", "Quiz.Router", "quiz:init/1", "Quiz.Router.slow/1", 200_000, 0, 0, grows=True
)


def with_processes(**found: tuple[ProcessRow, ...]) -> dict[NodeId, BeamAnswers]:
    """Nodes a to d, some with processes that stand out."""
    said = {name: node(name) for name in sorted(ALL)}
    return {n: each._replace(processes=found.get(n[0], ())) for n, each in said.items()}


def test_a_mailbox_that_does_not_empty_is_named_with_where_its_process_is() -> None:
    hung = replace(SERVER, takes_none=True, taken=0.0)
    (trouble,) = lasting(with_processes(b=(hung,)), at_once=True)
    assert trouble.impact == "Calls hang at `Quiz.Router` on b@h"
    assert trouble.detail == (
        "200,000 messages wait and it took none in 3 s; it is in Quiz.Router.slow/1"
    )
    (trouble,) = lasting(with_processes(b=(replace(SERVER, longer=True),)), at_once=True)
    assert trouble.impact.startswith("Calls wait longer and longer at")
    assert trouble.detail.startswith("200,000 messages wait and more come than it takes")
    few = replace(hung, name="db", process="<0.8.0>", queue=60)
    (trouble,) = lasting(with_processes(b=(SERVER, few)), at_once=True)
    assert trouble.impact == "Calls hang at `db` on b@h", "though another has more messages"
    assert lasting(with_processes(b=(replace(SERVER, grows=False),))) == [], "it gets shorter"


def test_a_server_that_is_only_slow_is_told_with_how_long_its_callers_wait() -> None:
    slow = replace(SERVER, queue=30_000, taken=10.0, grows=False)
    (trouble,) = lasting(with_processes(b=(slow,)), at_once=True)
    assert trouble.impact == "Calls wait 50 min at `Quiz.Router` on b@h"
    assert trouble.detail.startswith("30,000 messages wait and it takes 10 a second; it is in")
    (trouble,) = lasting(with_processes(b=(replace(slow, queue=60, taken=0.5),)), at_once=True)
    assert trouble.detail.startswith("60 messages wait and it takes 30 a minute")
    passes = replace(slow, queue=200)
    assert lasting(with_processes(b=(passes,))) == [], "it is over in 20 s"
    worker = replace(slow, begun="quiz:work/1")
    assert lasting(with_processes(b=(worker,))) == [], "it may not want them"


def test_of_servers_that_wait_for_each_other_the_one_that_holds_up_all_is_told_first() -> None:
    hung = replace(SERVER, takes_none=True, taken=0.0, queue=90)
    root = replace(hung, process="<0.7.0>", name="quiz_score", queue=60)
    answers = with_processes(a=(hung,), b=(hung,), c=(root,))
    for name in (A, B):
        answers[name] = answers[name]._replace(waits={"<0.9.0>": frozenset((f"{C} <0.7.0>",))})
    first, *others = lasting(answers, at_once=True)
    assert first.impact == "Calls hang at `quiz_score` on c@h"
    assert all(each.detail.endswith("it waits for `quiz_score` on c@h") for each in others)
    assert len(others) == 2


def test_who_takes_connections_and_does_not_answer_is_an_alarm_while_the_others_hold_it() -> None:
    stuck = Unheard(stuck=frozenset((D,)))
    here = {name: node(name) for name in (A, B, C)}
    (trouble,) = lasting(here, stuck)
    assert (trouble.code, trouble.alarm, trouble.nodes) == ("member-away", True, (D,))
    assert trouble.impact == "Calls to d@h hang"
    assert trouble.detail == "it is paused or stuck; the others notice within 75 s"
    dropped = {name: node(name, apart=(D,)) for name in (A, B, C)}
    assert lasting(dropped, stuck) == [], "they hold it dead now, which says it"


def test_who_cannot_be_reached_from_here_is_an_alarm_only_if_it_could_before() -> None:
    here = {name: node(name) for name in (A, B, C)}
    (trouble,) = lasting(here, Unheard(lost={D: "no route to h"}))
    assert (trouble.code, trouble.detail) == ("member-away", "no route to h")
    (notice,) = lasting(here, Unheard(unmet=frozenset((D,))), at_once=True)
    assert (notice.code, notice.alarm) == ("out-of-reach", False)


def test_who_was_named_and_is_not_up_is_an_alarm_though_nobody_knows_it() -> None:
    here = {name: node(name, apart=(D,)) for name in (A, B, C)}
    (trouble,) = lasting(here, Unheard(absent={D: ""}))
    assert (trouble.code, trouble.alarm, trouble.nodes) == ("member-away", True, (D,))
    assert trouble.impact == "d@h is not up"
    assert trouble.detail == "start it, or correct the address"
    (trouble,) = lasting(here, Unheard(absent={D: "no port mapper (epmd) answers at h"}))
    assert (trouble.impact, trouble.detail) == ("d@h is away", "no port mapper (epmd) answers at h")


def test_a_node_that_runs_and_knows_nobody_is_to_be_connected_not_started() -> None:
    here = {name: node(name, apart=(D,)) for name in (A, B, C)}
    here[D] = BeamAnswers(frozenset(), alone_of=frozenset((A, B, C)))
    (trouble,) = lasting(here)
    assert trouble.impact == "d@h runs, but a@h, b@h and c@h are not connected to it"
    assert (trouble.code, trouble.detail) == (
        "links-missing",
        "net_kernel:connect_node('d@h') at a@h",
    )


def test_tables_that_are_loaded_nowhere_are_refused_until_the_last_who_had_them_is_back() -> None:
    here = (A, B, C)
    quiz = frozenset(("quiz",))
    answers = {name: node(name, apart=(D,), databases=here)._replace(refused=quiz) for name in here}
    (trouble,) = lasting(answers, Unheard(missed=frozenset((D,))))
    assert (trouble.code, trouble.must_start) == ("queries-refused", (D,))
    assert trouble.impact == "Reads and writes of quiz are refused"
    assert trouble.detail == "d@h has its newest copy; start it"
    whole = {name: node(name, databases=(*ALL,)) for name in ALL}
    whole[A] = whole[A]._replace(refused=quiz)
    (trouble,) = lasting(whole)
    assert trouble.impact == "Reads and writes of quiz are refused at a@h"
    assert trouble.detail == "Mnesia is loading it"


def test_who_has_the_newest_copy_and_is_paused_is_to_be_ended_first() -> None:
    here, schema = (A, B), ALL - {D}
    said = BeamAnswers(frozenset(here), databases=frozenset(here), schema=schema)
    answers = {name: said._replace(refused=frozenset(("quiz",))) for name in here}
    (trouble,) = lasting(answers, Unheard(stuck=frozenset((C,)), missed=frozenset((C,))))
    assert trouble.impact == "Reads and writes of quiz are refused"
    assert (
        trouble.detail == "end c@h and start it again, as it hangs; kill -CONT would split Mnesia"
    )


def test_where_only_mnesia_does_not_run_it_is_started_there_and_not_the_node() -> None:
    here = (A, B)
    quiz = frozenset(("quiz",))
    answers = {name: node(name, databases=here)._replace(refused=quiz) for name in here}
    answers[C] = node(C)
    (trouble,) = lasting({n: said._replace(schema=ALL - {D}) for n, said in answers.items()})
    assert trouble.detail == "start Mnesia on c@h (mnesia:start()), which has its newest copy"
    (trouble,) = lasting(answers, Unheard(missed=frozenset((D,))))
    assert trouble.detail == "start d@h, start Mnesia on c@h"


QUIZ = frozenset(("quiz",))


def running(**became: NodeApplications) -> dict[NodeId, BeamAnswers]:
    """Nodes a to d, where these became something else than one that runs quiz."""
    runs = NodeApplications(runs=QUIZ)
    fates = {name: became.get(name.partition("@")[0], runs) for name in sorted(ALL)}
    return {name: node(name)._replace(applications=fate) for name, fate in fates.items()}


def test_an_application_that_gave_up_on_one_node_is_named_with_those_that_still_run_it() -> None:
    assert lasting(running()) == []
    for fate in (NodeApplications(gave_up=QUIZ), NodeApplications(left_code=QUIZ)):
        (trouble,) = lasting(running(b=fate))
        assert (trouble.code, trouble.nodes) == ("application-stopped", (B,))
        assert trouble.impact == "`quiz` has stopped on b@h; a@h, c@h and d@h still run it"


def test_an_application_that_runs_nowhere_any_more_is_an_alarm_if_it_is_known_to_have_run() -> None:
    gone, nothing = NodeApplications(gave_up=QUIZ), NodeApplications()
    (trouble,) = lasting(
        running(a=gone, b=NodeApplications(stopped=("quiz",)), c=nothing, d=nothing)
    )
    assert trouble.impact == "No node runs `quiz` any more"
    assert trouble.detail == "it has stopped on a@h and b@h; application:start(quiz) there"
    library = NodeApplications(left_code=QUIZ)
    assert lasting(running(a=library, b=library, c=library, d=library)) == []


def test_an_application_that_hangs_in_its_start_is_told_once_its_node_had_time_for_it() -> None:
    (trouble,) = lasting(running(b=NodeApplications(starting=QUIZ)))
    assert (trouble.code, trouble.nodes) == ("application-stopped", (B,))
    assert trouble.impact == "`quiz` is still starting on b@h"
    young = running(b=NodeApplications(starting=QUIZ))
    young[B] = young[B]._replace(began_at=LASTS_US)
    assert lasting(young) == []


def test_a_named_node_that_came_back_without_what_all_others_run_is_told() -> None:
    answers = running(b=NodeApplications())
    assert lasting(answers) == [], "it may be a shell"
    answers[B] = answers[B]._replace(named=True)
    (trouble,) = lasting(answers)
    assert trouble.impact == "`quiz` does not run on b@h"
    assert trouble.detail == "a@h, c@h and d@h run it; application:ensure_all_started(quiz) there"
    answers[B] = answers[B]._replace(applications=NodeApplications(runs=frozenset(("web",))))
    assert lasting(answers) == [], "it has another task"


def test_a_node_that_takes_no_new_connections_is_an_alarm() -> None:
    here = {name: node(name) for name in (A, B, C)}
    (trouble,) = lasting(here, Unheard(full=frozenset((D,))))
    assert (trouble.code, trouble.alarm, trouble.nodes) == ("member-away", True, (D,))
    assert trouble.impact == "d@h accepts no new connections"


def test_a_distributed_application_runs_on_one_node_of_several() -> None:
    waits = NodeApplications(elsewhere=QUIZ, stopped=("quiz",))
    assert lasting(running(b=waits, c=waits, d=waits)) == []


def test_mnesia_that_runs_on_no_node_refuses_all_if_its_schema_is_on_a_disk() -> None:
    kept, nothing = NodeApplications(schema_kept=True), NodeApplications()
    (trouble,) = lasting(running(a=kept, b=kept, c=nothing, d=nothing))
    assert (trouble.code, trouble.nodes) == ("queries-refused", (A, B))
    assert trouble.impact == "Mnesia's reads and writes are refused"
    assert trouble.detail == "it runs on no node; mnesia:start() on a@h and b@h"
    lost = NodeApplications(left_code=frozenset(("mnesia",)))
    (trouble,) = lasting(running(a=lost, b=nothing, c=nothing, d=nothing))
    assert trouble.impact == "Mnesia's reads and writes are refused on a@h"
    assert trouble.detail.startswith("it has stopped, and kept nothing on disk")
    elsewhere = running(b=lost, c=kept, d=nothing)
    elsewhere[A] = elsewhere[A]._replace(databases=frozenset((A,)), schema=frozenset((A,)))
    assert lasting(elsewhere) == [], "they were taken out of its schema"


def test_what_a_hanging_node_stops_is_told_by_where_copies_are() -> None:
    here = {name: node(name, databases=(*ALL,)) for name in (A, B, C)}

    def told(tables: dict[str, MnesiaTable], **reads: NodeId) -> list[tuple[str, str, str]]:
        answers = {n: said._replace(tables=tables, reads=reads) for n, said in here.items()}
        found = lasting(answers, Unheard(stuck=frozenset((D,))))
        assert (found[-1].code, found[-1].impact) == ("member-away", "Calls to d@h hang")
        return [(each.code, each.impact, each.detail) for each in found[:-1]]

    elsewhere, both = MnesiaTable(frozenset((A, B))), MnesiaTable(frozenset((A, D)))
    only = MnesiaTable(frozenset((D,)), frozenset((D,)))
    assert told({"game": elsewhere}) == [], "writes go on"
    paused = "d@h is paused or stuck; kill -CONT"
    writes = ("writes-refused", "Mnesia's writes hang", f"{paused}, or end it")
    assert told({}) == [writes], "where copies are was not told"
    assert told({"quiz": both}) == [writes]
    ((_, what, _),) = told({"quiz": both, "game": elsewhere})
    assert what == "Mnesia's writes of quiz hang"
    ((word, what, why),) = told({"sess": only, "game": elsewhere}, sess=D)
    assert (word, what) == ("queries-refused", "Mnesia's reads and writes of sess hang")
    assert why == "d@h is paused or stuck, kill -CONT; to end it would lose sess"
    ((word, what, _),) = told({"sess": only, "quiz": both}, sess=D)
    assert (word, what) == ("queries-refused", "Mnesia's writes hang, and reads of sess")


def test_after_a_split_nobody_is_told_to_empty_the_only_copy_of_a_table() -> None:
    sides = {A: (A, B), B: (A, B), C: (C,)}
    sess = {"sess": MnesiaTable(frozenset((C,)), frozenset((C,)))}
    answers = {n: node(n, databases=side)._replace(tables=sess) for n, side in sides.items()}
    answers = {name: said._replace(schema=ALL - {D}) for name, said in answers.items()}
    for name in (A, B):
        answers[name] = answers[name]._replace(refused=frozenset(sess))
    split, refused = lasting(answers)
    assert split.detail == "stop Mnesia on all sides that lack sess, then start it"
    assert refused.impact == "Reads and writes of sess are refused at a@h and b@h"
    assert refused.detail == "only c@h has it"
    both = sess | {"cart": MnesiaTable(frozenset((A, B)), frozenset((A, B)))}
    split, *_ = lasting({n: said._replace(tables=both) for n, said in answers.items()})
    assert split.detail == (
        "first dump cart and sess (mnesia:dump_tables/1), stop Mnesia on all sides but one, then start it"
    )
    disk = {"sess": MnesiaTable(frozenset((C,)))}
    split, *_ = lasting({n: said._replace(tables=disk) for n, said in answers.items()})
    assert split.detail == "stop Mnesia on all nodes but those of the side to keep, then start it"


def test_of_a_table_that_was_only_in_memory_it_is_told_how_to_save_it_or_that_it_is_lost() -> None:
    sess = {"sess": MnesiaTable(frozenset((D,)), frozenset((D,)))}
    here = (A, B, C)
    answers = {
        n: node(n, apart=(D,), databases=here)._replace(refused=frozenset(sess), tables=sess)
        for n in here
    }
    gone = frozenset((D,))
    (trouble,) = lasting(answers, Unheard(stuck=gone, missed=gone))
    assert trouble.detail == (
        "d@h hangs with the only copy of sess; kill -CONT it, and do not end it"
    )
    (trouble,) = lasting(answers, Unheard(missed=gone))
    assert trouble.detail == "sess was only in memory there; start d@h, and fill it again"


def test_tables_that_want_most_of_their_copies_refuse_writes_where_too_few_are_left() -> None:
    maj = {"maj": MnesiaTable(frozenset((A, B, C)), majority=True)}
    answers = {A: node(A, apart=(B, C), databases=(A, D)), D: node(D, databases=(A, D))}
    answers = {name: said._replace(tables=maj) for name, said in answers.items()}
    (trouble,) = lasting(answers, Unheard(missed=frozenset((B, C))))
    assert (trouble.code, trouble.must_start) == ("writes-refused", (B, C))
    assert trouble.impact == "Writes of maj are refused"
    assert trouble.detail == "too few of its copies can be reached; start b@h and c@h"
    enough = {n: node(n, databases=(A, B, D))._replace(tables=maj) for n in (A, B, D)}
    assert [each.code for each in lasting(enough)] == ["copies-missing"]


def test_who_holds_a_lock_for_long_is_named_and_not_many_who_follow_each_other() -> None:
    def look(judge: ErlangServiceJudge, number: int, at: int) -> tuple[Finding, ...]:
        first = (Atom("tid"), number, Pid(Atom(B), 620, 0, 7))
        other = (Atom("tid"), 30, Pid(Atom(A), 9, 0, 7))
        told = (2, [Atom("score")] * 2, [other, (Atom("tid"), 31, None)], [other, first])
        lock = mnesia_lock((Atom("value"), told, []))
        answers = {name: node(name, databases=(*ALL,)) for name in ALL}
        answers[A] = answers[A]._replace(lock=lock)
        return judge.judge(answers, NONE, frozenset(), at)[0]

    judge = ErlangServiceJudge()
    assert look(judge, 20, 1) == ()
    (trouble,) = look(judge, 20, 1 + LOCKED_US)
    assert trouble.impact == "Transactions on score hang"
    assert trouble.detail == (
        "2 wait for a lock that <0.620.0> on b@h holds; see what it does, or end it"
    )
    judge = ErlangServiceJudge()
    assert not any(look(judge, 20 + second, 1 + second * 1_000_000) for second in range(9))
