"""Tests of read-only inspection of real Erlang nodes, which need Debian's package.

To test another OTP release, put it first in PATH. `-m ""` includes the slow tests:

    PATH=OTP/bin:$PATH python -m pytest -m "" tests/masterless/adapters/erlang/test_real.py
"""

from __future__ import annotations

import asyncio
import re
import signal
from collections.abc import Callable
from pathlib import Path
from time import monotonic, time_ns

import pytest

from cluster.analysis.incidents.model import Incident
from cluster.facts.observer import ServiceObserved
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.sources.polled import ExternalClusterSource, read_cluster
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from masterless.adapters.erlang.dist.terms import Atom
from masterless.adapters.erlang.node_details import NodeResponses, ProcessCount, detail_rows
from masterless.adapters.erlang.rpc.calls import RemoteCall, is_call_allowed
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources.diagnosis import all_agree, diagnoses, reasons
from tests.cluster.observe.sources.polling import poll_once
from tests.masterless.adapters.erlang.beams import ERLANG, Beam, Beams, beams

pytestmark = [
    pytest.mark.real,
    pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed"),
]
N1, N2, N3 = (NodeId(f"n{number}@127.0.0.1") for number in (1, 2, 3))
ALIVE, DEAD = MemberState.ALIVE, MemberState.DEAD
RESTS = "lists:sort(nodes())"


def now() -> int:
    """Return the wall-clock time in microseconds."""
    return time_ns() // 1_000


async def three(some: Beams, *options: str) -> list[Beam]:
    """Start three unconnected nodes."""
    return list(await asyncio.gather(*(some.node(name, *options) for name in (N1, N2, N3))))


async def linked(nodes: list[Beam]) -> None:
    """Connect every node to every other node."""
    for place, node in enumerate(nodes):
        for other in nodes[:place]:
            assert await node.evaluate(f"net_kernel:connect_node('{other.name}')") == "true"
    for node in nodes:
        await node.until("length(nodes())", str(len(nodes) - 1))


async def seen(source: ExternalClusterSource, *names: NodeId) -> ClusterView:
    """Poll the cluster until all the given nodes have been discovered."""
    view, deadline = ClusterView(), monotonic() + 60
    while not set(names) <= set(view.nodes):
        view = fold(view, await source.poll_once())
        assert monotonic() < deadline, (source.error, list(view.nodes))
    return view


class Watch:
    """A poller of a real cluster, and the cluster state that is built from its events."""

    def __init__(self, address: str) -> None:
        self.source = ExternalClusterSource(address)
        self.view = ClusterView()
        self.codes: set[str] = set()
        """The reason codes of all problems that the health checks have reported so far."""

    async def until(self, what: str, so: Callable[[], bool], within_s: float = 60.0) -> None:
        """Apply new events to the cluster state until the condition is true."""
        deadline = monotonic() + within_s
        while True:
            facts = self.source.drain()
            self.view = fold(self.view, facts)
            for fact in facts:
                if isinstance(fact.payload, ServiceObserved):
                    self.codes.update(finding.code for finding in fact.payload.findings)
            if so():
                return
            assert monotonic() < deadline, f"not seen: {what}; {verdict(self.view, now()).text}"
            await asyncio.sleep(0.02)

    def agree(self, count: int) -> bool:
        """Return whether `count` nodes are healthy and agree on the membership."""
        return all_agree(self.view, now(), count)

    def state_of(self, observer: NodeId, subject: NodeId) -> MemberState | None:
        """Return the membership state that the node `observer` reports for the node `subject`."""
        node = self.view.nodes.get(observer)
        belief = node.beliefs.get(subject) if node is not None else None
        return belief.state if belief is not None else None

    def incident(self, subject: NodeId) -> Incident | None:
        """Return the record of a node's latest failure, or None if it has none."""
        found = [each for each in self.view.incidents if each.subject == subject]
        return found[-1] if found else None


@pytest.mark.slow
@pytest.mark.smoke
async def test_killed_node_is_marked_dead_and_recovers_after_a_restart(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        nodes = await three(some)
        await linked(nodes)
        assert await nodes[2].evaluate("global:register_name(room, self())") == "yes"
        watch = Watch(some.address(N1))  # The adapter discovers n2 and n3 through n1.
        watch.source.start()
        try:
            await watch.until("three that agree", lambda: watch.agree(3))
            assert all(node.ringless for node in watch.view.nodes.values())
            nodes[2].process.kill()
            await watch.until(
                "n3 dead for both",
                lambda: watch.state_of(N1, N3) is DEAD and watch.state_of(N2, N3) is DEAD,
            )
            assert "not-connected" not in watch.codes
            # A new adapter never saw n3 run a workload, so it doesn't report n3 as missing.
            view, at, _ = await poll_once(some.address(N1))
            assert build_status(view, at).reasons == []
            assert diagnoses(view) == [("former-peer", ())]
            assert N3 in verdict(view, at).full_text
            view, at, _ = await poll_once(some.address(N1, N2, N3))
            (reason,) = build_status(view, at).reasons
            assert (reason.word, reason.nodes) == ("member-away", [N3])
            incident = watch.incident(N3)
            assert incident is not None
            assert incident.stage("dead").began
            suspected = incident.stage("suspected")
            assert suspected.began == suspected.ended, "Erlang suspects nobody"
            again = await some.node(N3)
            await linked([nodes[0], again, nodes[1]])
            await watch.until("three that agree again", lambda: watch.agree(3))
            back = watch.incident(N3)
            assert back is not None
            assert back.stage("back").ended
        finally:
            await watch.source.close()


@pytest.mark.slow
async def test_down_node_is_distinguished_from_restarted_isolated_node(
    tmp_path: Path,
) -> None:
    async with beams(tmp_path) as some:
        one, three = await asyncio.gather(some.node(N1), some.node(N3))
        await linked([one, three])
        view, at, _ = await poll_once(some.address(N1, N2, N3))
        (reason,) = build_status(view, at).reasons
        assert (reason.word, reason.nodes) == ("member-away", [N2])
        assert diagnoses(view) == [("node-down", (N2,))]
        two = await some.node(N2)
        # In the first round, n2 has never been connected. In the second round, it has restarted.
        for _ in range(2):
            view, at, _ = await poll_once(some.address(N1, N2, N3))
            (reason,) = build_status(view, at).reasons
            assert (reason.word, reason.nodes) == ("links-missing", [N2])
            assert diagnoses(view) == [("node-isolated", (N2,))]
            assert "net_kernel:connect_node" in verdict(view, at).text
            await linked([one, two, three])
            two.process.kill()
            await one.until("length(nodes())", "1")
            two = await some.node(N2)


@pytest.mark.slow
async def test_closed_remote_shell_raises_no_alarm(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        nodes = await three(some)
        await linked(nodes)
        watch = Watch(some.address(N1, N2))
        watch.source.start()
        try:
            await watch.until("three that agree", lambda: watch.agree(3))
            nodes[2].process.kill()
            await watch.until(
                "n3 has left",
                lambda: {watch.state_of(N1, N3), watch.state_of(N2, N3)} == {MemberState.LEFT},
            )
            assert build_status(watch.view, now()).reasons == []
        finally:
            await watch.source.close()


@pytest.mark.slow
async def test_a_netsplit_is_seen_from_both_sides(tmp_path: Path) -> None:
    never = ("-kernel", "dist_auto_connect", "never", "prevent_overlapping_partitions", "false")
    async with beams(tmp_path) as some:
        nodes = await three(some, *never)
        await linked(nodes)
        watch = Watch(some.address(N1, N2, N3))
        watch.source.start()
        try:
            await watch.until("three that agree", lambda: watch.agree(3))
            for other in (N1, N2):  # Partition n3, which keeps running.
                await nodes[2].evaluate(f"erlang:disconnect_node('{other}')")
            sides = {
                (N1, N3): DEAD,
                (N2, N3): DEAD,
                (N3, N1): DEAD,
                (N3, N2): DEAD,
                (N1, N2): ALIVE,
            }
            await watch.until(
                "two sides",
                lambda: all(watch.state_of(*pair) is state for pair, state in sides.items()),
            )
            assert not member_agreement(watch.view, now()).all_agree
            assert not watch.agree(3)
            assert all(node.connected for node in watch.view.nodes.values()), "all three are heard"
            incident = watch.incident(N3)
            assert incident is not None
            assert incident.stage("dead").began
            late = ExternalClusterSource(some.address(N1, N3))
            view = await seen(late, N1, N2, N3)
            await late.close()
            assert {n: b.state for n, b in view.nodes[N3].beliefs.items()} in (
                {N1: DEAD, N2: DEAD},
                {},  # n3 has already forgotten its former peers, so it reports no states.
            )
            assert view.nodes[N1].beliefs[N2].state is ALIVE
            await nodes[2].evaluate(f"net_kernel:connect_node('{N1}')")
            await nodes[2].evaluate(f"net_kernel:connect_node('{N2}')")
            await watch.until("three that agree again", lambda: watch.agree(3))
            await watch.until("the return of n3", lambda: watch.view.nodes[N3].incarnation >= 1)
        finally:
            await watch.source.close()


@pytest.mark.slow
async def test_polling_does_not_connect_nodes_to_each_other(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        nodes = await three(some)
        source = ExternalClusterSource(some.address(N1, N2, N3))
        view = await seen(source, N1, N2, N3)
        assert set(view.nodes) == {N1, N2, N3}
        assert all(not node.beliefs for node in view.nodes.values()), "they know of nobody"
        assert [code for code, _ in reasons(view, now())] == ["unconnected"]
        for node in nodes:
            assert await node.evaluate("nodes()") == "[]"
            assert re.fullmatch(
                r"\['remsh-masterless-[0-9a-f]{4}@[^']+'\]", await node.evaluate("nodes(hidden)")
            )
        await source.close()
        for node in nodes:
            await node.until("nodes(hidden)", "[]")
        await linked(nodes)
        before = [await node.evaluate(RESTS) for node in nodes]
        source = ExternalClusterSource(some.address(N2))
        for _ in range(3):
            await source.poll_once()
        assert [await node.evaluate(RESTS) for node in nodes] == before
        await source.close()


TRACES = """
spawn(fun() ->
    register(tracer_here, self()),
    erlang:trace(whereis(rex), true, ['receive']),
    Word = fun(A) when is_atom(A) -> A; (_) -> no_atom end,
    Keep = fun(Keep, Seen) -> receive
        {trace, _, 'receive', {'$gen_call', _, {call, M, F, As, _}}} ->
            Keep(Keep, lists:usort([{asked, M, F, lists:map(Word, As)} | Seen]));
        {trace, _, 'receive', {'DOWN', _, _, _, _}} -> Keep(Keep, Seen);
        {trace, _, 'receive', _} -> Keep(Keep, [something_else | Seen]);
        {tell, Who} -> Who ! {seen, Seen}, Keep(Keep, Seen)
    end end,
    Keep(Keep, [])
end)
"""


@pytest.mark.slow
async def test_real_node_receives_only_allowed_calls(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        node = await some.node(N1)
        await node.evaluate(" ".join(TRACES.split()))
        await node.evaluate("global:register_name(leader, self())")
        source = ExternalClusterSource(some.address(N1))
        query = "begin tracer_here ! {tell, self()}, receive {seen, All} -> All end end"
        all_kinds = {("erlang", "nodes", ""), ("global", "whereis_name", "leader")}
        calls: list[tuple[str, str, str]] = []
        deadline = monotonic() + 60
        while not all_kinds <= set(calls) or not any(f == "expr" for _, f, _ in calls):
            assert monotonic() < deadline, calls
            await source.poll_once()
            output = await node.evaluate(query)
            assert "something_else" not in output
            calls = re.findall(r"\{asked,(\w+),(\w+),\[([^\]]*)\]\}", output)
            assert len(calls) == output.count("asked")
        await source.close()
        for module, function, given in calls:
            if function in ("expr", "is_regular", "select") or "no_atom" in given:
                continue  # The trace records only the arguments that are atoms.
            arguments = tuple(map(Atom, given.split(","))) if given else ()
            assert is_call_allowed(RemoteCall(module, function, arguments)), (
                module,
                function,
                given,
            )


@pytest.mark.slow
async def test_short_names_work_and_a_different_cookie_is_an_auth_failure(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        short, other = await asyncio.gather(
            some.node("s1@localhost", long_name=False),
            some.node("s2@localhost", cookie="another", long_name=False),
        )
        source = ExternalClusterSource(some.address(short.name, other.name))
        view = await seen(source, NodeId("s1@localhost"))
        assert set(view.nodes) == {NodeId("s1@localhost")}
        assert re.match(r"Erlang/OTP \d\d \(\w+ \d", view.nodes[NodeId("s1@localhost")].profile)
        assert abs(view.nodes[NodeId("s1@localhost")].started_at - now()) < 600_000_000
        assert source.error == "", "one of the two can be read"
        await source.close()
        wrong = ExternalClusterSource(some.address(other.name))
        assert await wrong.poll_once() == []
        assert wrong.failure is not None
        assert wrong.failure.kind == "auth"
        assert some.cookie not in wrong.error
        await wrong.close()


@pytest.mark.slow
async def test_paused_node_times_out_while_its_peers_are_still_polled(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        nodes = await three(some)
        await linked(nodes)
        watch = Watch(some.address(N1, N2, N3))
        watch.source.start()
        try:
            await watch.until("three that agree", lambda: watch.agree(3))
            nodes[1].process.send_signal(signal.SIGSTOP)
            await watch.until("n2 silent", lambda: not watch.view.nodes[N2].connected)
            assert watch.state_of(N1, N2) is ALIVE, "Erlang has not noticed"
            view, at, _ = await poll_once(some.address(N1))
            (reason,) = build_status(view, at).reasons
            assert (reason.word, reason.nodes) == ("member-away", [N2])
            assert diagnoses(view) == [("node-stuck", (N2,))]
            failure = (await read_cluster(some.address(N2))).failure
            assert failure is not None
            assert failure.kind == "timeout"
            reported = watch.view.nodes[N1].reported_at
            await watch.until("news of n1", lambda: watch.view.nodes[N1].reported_at > reported)
            nodes[1].process.send_signal(signal.SIGCONT)
            await watch.until("n2 again", lambda: watch.view.nodes[N2].connected)
        finally:
            await watch.source.close()


@pytest.mark.slow
async def test_node_details_include_cluster_wide_state(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        one, two = await asyncio.gather(some.node(N1), some.node(N2))
        await linked([one, two])
        await one.evaluate("global:register_name(leader, self())")
        await two.until("global:registered_names()", "[leader]")
        for node in (one, two):
            await node.evaluate("pg:start_link()")
        await one.evaluate("pg:join(chat, self())")
        await two.evaluate("pg:join(chat, self())")
        await one.until("length(pg:get_members(chat))", "2")
        sizes = await one.evaluate("{ets:info(pg, size), ets:info(global_names, size)}")
        assert sizes == "{1,1}", "as many as there are: by these very many are not asked for"
        # Mnesia starts only if the package erlang-mnesia is installed.
        stored = await one.evaluate("mnesia:start()") == "ok"
        child = "#{id => N, start => {gen_event, start_link, []}}"
        await one.evaluate(
            f"[supervisor:start_child(kernel_safe_sup, {child}) || N <- lists:seq(1, 99)]"
        )
        children = await one.evaluate("length(supervisor:which_children(kernel_safe_sup))")
        source = ExternalClusterSource(some.address(N1))
        view = await seen(source, N1, N2)
        while not view.nodes[N1].applications:  # The supervision trees are read in the background.
            view = fold(view, await source.poll_once())
        first, second = (dict(view.nodes[name].extras) for name in (N1, N2))
        on_first = NodeResponses(
            names=(ProcessCount("leader", 1, 1),),
            names_total=1,
            groups=(ProcessCount("chat", 1, 2),),
            groups_total=1,
            mnesia_nodes=(N1,) if stored else (),
            mnesia_tables=1,
        )
        on_second = NodeResponses(names=(ProcessCount("leader", 0, 1),), names_total=1)
        assert set(detail_rows(on_first)) <= set(first.items())
        assert set(detail_rows(on_second)) <= set(second.items())
        assert ("Mnesia" in first) == stored
        assert "Mnesia" not in second, "it is asked only where it runs"
        assert int(first["processes"]) > 20
        ((tables_label, _),) = detail_rows(NodeResponses(tables=1))
        assert first[tables_label].partition(":")[0].isdigit()
        running = {each.name: each.processes for each in view.nodes[N1].applications}
        assert running["stdlib"] == ()
        top, *rest = running["kernel"]
        assert (top.name, top.depth) == ("kernel_sup", 0)
        assert {"rex", "net_kernel", "global_name_server"} <= {row.name for row in rest}
        (wide,) = [row for row in rest if row.name == "kernel_safe_sup"]
        assert wide.children == int(children)
        await source.close()


@pytest.mark.slow
async def test_mnesia_split_after_a_healed_netsplit_and_missing_link_are_reported(
    tmp_path: Path,
) -> None:
    never = ("-kernel", "dist_auto_connect", "never", "prevent_overlapping_partitions", "false")
    async with beams(tmp_path) as some:
        nodes = await three(some, *never)
        await linked(nodes)
        for node in nodes:
            assert await node.evaluate("application:start(mnesia)") == "ok"
        others = f"['{N2}','{N3}']"
        assert "ok" in await nodes[0].evaluate(f"mnesia:change_config(extra_db_nodes, {others})")
        for other in (N1, N2):
            await nodes[2].evaluate(f"erlang:disconnect_node('{other}')")
        await nodes[2].until("length(mnesia:system_info(running_db_nodes))", "1")
        await nodes[0].until("length(mnesia:system_info(running_db_nodes))", "2")
        await linked(nodes)
        view, at, _ = await poll_once(some.address(N1))
        (reason,) = build_status(view, at).reasons
        assert reason.word == "data-diverges"
        assert view.adapter_findings[0].subcode.startswith("mnesia-split")
        await nodes[2].evaluate("application:stop(mnesia)")
        await nodes[2].evaluate(f"erlang:disconnect_node('{N1}')")
        view, at, _ = await poll_once(some.address(N1))
        words = [reason.word for reason in build_status(view, at).reasons]
        assert words[:2] == ["copies-missing", "links-missing"]


QUIZ = """
{ok, quiz, Code} = compile:forms([{attribute, 1, module, quiz}, {attribute, 1, export, [{start, 2}]},
    {function, 1, start, 2, [{clause, 1, [{var, 1, '_'}, {var, 1, '_'}], [],
        [{call, 1, {remote, 1, {atom, 1, gen_event}, {atom, 1, start_link}}, [{tuple, 1,
            [{atom, 1, local}, {atom, 1, quiz_top}]}]}]}]}]),
code:load_binary(quiz, "quiz.erl", Code),
application:load({application, quiz, [{vsn, "1"}, {mod, {quiz, []}}, {applications, [kernel, stdlib]}]}),
application:start(quiz)
"""
"""Erlang code that starts an application with a single process."""


@pytest.mark.slow
async def test_stopped_application_on_a_running_node_is_reported(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        place = ("-mnesia", "dir", f'"{tmp_path}/db"')
        one, two = await asyncio.gather(some.node(N1, *place), some.node(N2))
        await linked([one, two])
        for node in (one, two):
            assert await node.evaluate(" ".join(QUIZ.split())) == "ok"
        view, at, _ = await poll_once(some.address(N1))
        assert build_status(view, at).reasons == []
        await two.evaluate("exit(whereis(quiz_top), kill)")
        view, at, _ = await poll_once(some.address(N1))
        (reason,) = build_status(view, at).reasons
        assert (reason.word, reason.nodes) == ("application-stopped", [N2])
        assert diagnoses(view) == [("stopped-on-some-nodes", (N2,))]
        assert "`quiz`" in verdict(view, at).text
        await two.evaluate("application:start(quiz)")
        if await one.evaluate("mnesia:create_schema([node()])") != "ok":
            return  # The package erlang-mnesia is not installed.
        await one.evaluate("mnesia:start()")
        await one.evaluate("mnesia:stop()")
        view, at, _ = await poll_once(some.address(N1))
        (reason,) = build_status(view, at).reasons
        assert (reason.word, reason.nodes) == ("queries-refused", [N1])
        assert diagnoses(view) == [("mnesia-stopped-everywhere", (N1,))]


def assert_mailbox_stuck(view: ClusterView, at: int, process: str, messages: int) -> None:
    assert diagnoses(view) == [("mailbox-stuck", (N1,))]
    assert f"`{process}`" in verdict(view, at).text
    assert f" {messages:,} " in verdict(view, at).text


@pytest.mark.slow
async def test_stuck_mailbox_is_reported(tmp_path: Path) -> None:
    async with beams(tmp_path) as some:
        node = await some.node(N1)
        await node.evaluate("register('Elixir.Quiz.Router', spawn(timer, sleep, [infinity]))")
        await node.evaluate("length(['Elixir.Quiz.Router' ! N || N <- lists:seq(1, 20000)])")
        view, at, _ = await poll_once(some.address(N1))
        assert_mailbox_stuck(view, at, "Quiz.Router", 20_000)
        first = max(view.nodes[N1].processes, key=lambda row: row.queue)
        assert (first.name, first.now) == ("Quiz.Router", "timer:sleep/1")
        await node.evaluate("exit(whereis('Elixir.Quiz.Router'), kill)")
        await node.evaluate("element(1, gen_event:start({local, quiz_events}))")
        await node.evaluate("sys:suspend(quiz_events)")
        await node.evaluate("length([quiz_events ! N || N <- lists:seq(1, 200)])")
        view, at, _ = await poll_once(some.address(N1))
        assert_mailbox_stuck(view, at, "quiz_events", 200)
        await node.evaluate("exit(whereis(quiz_events), kill)")
        await node.evaluate("element(1, gen_event:start({local, busy_events}))")
        loops = "fun(_, _, _) -> (fun Again() -> Again() end)() end"
        await node.evaluate(f"sys:install(busy_events, {{{loops}, nothing}})")
        await node.evaluate("length([busy_events ! N || N <- lists:seq(0, 200)])")
        view, at, _ = await poll_once(some.address(N1))
        assert_mailbox_stuck(view, at, "busy_events", 200)  # The node is busy in an endless loop.
