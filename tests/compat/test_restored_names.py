"""Tests that the Python names of earlier releases, which `cluster.compat` provides, behave as they
did in those releases.

The tests sample each mechanism that `cluster.compat` uses to provide an old name.
"""

from __future__ import annotations

import inspect
import json
import warnings
from pkgutil import resolve_name
from random import Random
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from cluster import facts
from cluster.compat.restore import ROWS
from cluster.compat.signatures import OldSignature
from cluster.compat.tables import MOVED
from cluster.config import DEMO, ArchitectureConfig
from cluster.inputs import PacketReceived, RequestReceived
from cluster.sim.workers import SERVE
from cluster.values import crdt
from cluster.values.fault_actions import FaultAction
from cluster.values.findings import Finding
from tests.compat.names import HERE, old
from tests.compat.support import run_python
from tui.commands import ShowNode
from tui.fold.fold import describe_fact, fold
from tui.scene import Scene
from tui.view.model import ClusterView, NodeView

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]


def fact(payload: Any, node: Any = "n1", at: int = 1) -> facts.Fact:
    return facts.Fact(node, 1, at, at, at, payload)


def test_trouble_is_a_finding_with_its_old_fields() -> None:
    trouble_class = old("cluster.snapshot:Trouble")
    trouble = trouble_class(word="split", what="a", why="b", start=("n1",), due="c")
    assert trouble == Finding("split", "a", "b", must_start=("n1",), outlook="c")
    assert trouble == trouble_class("split", "a", "b", (), 0, True, ("n1",), "c")
    old_fields = (trouble.word, trouble.what, trouble.why, trouble.start, trouble.due)
    assert old_fields == ("split", "a", "b", ("n1",), "c")
    assert isinstance(Finding("split", "a"), trouble_class)
    stored = msgspec.msgpack.encode(["split", "a", "b", [], 0, True, ["n1"], "c"])
    assert msgspec.msgpack.decode(stored, type=trouble_class).why == "b"


def test_old_name_warns_at_the_line_that_uses_it() -> None:
    import cluster.snapshot

    with pytest.warns(DeprecationWarning, match="Finding") as caught:
        _ = cluster.snapshot.Trouble
    assert [warning.filename for warning in caught] == [__file__]


def test_current_code_gets_the_real_class_and_other_programs_get_both_orders() -> None:
    import tui.scene

    stand_in, view = old("tui.scene:Scene"), ClusterView()
    assert tui.scene.Scene is Scene is not stand_in
    assert stand_in(view, 0, None, "", True, sieve="x") == Scene(
        view, 0, can_inject_faults=True, filter="x"
    )
    with warnings.catch_warnings(action="error"):
        assert stand_in(view, 0, None, "", "app") == Scene(view, 0, application="app")
    options = old("cluster.__main__:NodeOptions")
    assert options("n1", "d", "g", "w", (), "lan", "shop").cluster == "shop"
    assert options("n1", "d", "g", "w", (), "10.0.0.1").advertise == "10.0.0.1"


def test_constants_have_their_values() -> None:
    assert old("talk.beam.nodes:NAMES") == ("b1", "b2", "b3")
    assert old("tui.sources.foreign.redis_cluster:Redis.name") == "redis"


def test_records_keep_their_old_order_defaults_and_fields() -> None:
    desk = old("tui.desk:Desk")("ring", "home", "n1", "room", None, None, True, "text")
    assert (desk.help, desk.filter, desk.sieve, desk.application) == (True, "text", "text", "")
    config = old("cluster.model.judging.bounds:JudgeConfig")
    assert (config().reigns_max, config(1, 2, 3, 4).reigns_max) == (10_000, 3)
    assert config(1, 2, 3, 4).states_max == 4
    count = old("cluster.sim.pairs.copies.wall_clock:Count")(survived=2)
    assert (count.acknowledged, count.survived, count.steps) == (0, 2, ())
    key = old("tui.keys:Key")("kill", ("k",), "k", "kill", "help", True, 2, "ring")
    assert (key.fault, key.rank, key.only) == (True, 2, "ring")


def test_every_restored_record_can_be_built_from_its_old_fields() -> None:
    lines = (HERE / "04459d9/names.txt").read_text("utf-8").splitlines()
    listed = dict(line[:-1].split("(") for line in lines if line.endswith(")"))
    for place, row in ROWS.items():
        if row.kind == "signature" and place in listed and isinstance(old(place), type):
            names = [word.rstrip("?") for word in listed[place].split()]
            record = old(place)(*names)
            assert [getattr(record, name) for name in names] == names, place


def test_aliases_and_old_parameters_lead_to_current_ones() -> None:
    for place, row in ROWS.items():
        owner, _, member = place.rpartition(".")
        if row.kind == "alias":
            current = resolve_name(":".join(MOVED.locate(*owner.split(":"))))
            assert hasattr(current, row.argument), place
        elif row.kind == "signature" and ":" in owner:
            method = inspect.getclosurevars(getattr(old(owner), member)).nonlocals["current"]
            parameters = OldSignature(row.argument, {})
            names = {*parameters.targets.values(), *parameters.defaults}
            current = inspect.signature(method).parameters
            required = {name for name, each in current.items() if each.default is each.empty}
            assert required <= names <= current.keys(), place


def test_method_accepts_its_old_and_its_current_arguments() -> None:
    driver_class, events = old("cluster.runtime.driver:Driver"), []
    driver = driver_class.__new__(driver_class)
    driver._busy, driver._inbox, driver._pending_requests = True, events, {}
    driver.halted = SimpleNamespace(done=lambda: False)
    driver.arrived("packet", "source", 3)
    driver.arrived([PacketReceived("packet", "source", 4)])
    driver.ask(7, "request", None)
    driver.feed(event="event")
    received = [PacketReceived("packet", "source", size) for size in (3, 4)]
    assert events == [*received, RequestReceived(7, "request"), "event"]
    assert old("tui.driving.sieve:keeps")(sieve="a", text="cat")


def test_function_whose_path_became_a_module_is_callable() -> None:
    started = [fact(facts.NodeStopped("left"))]
    assert old("tui.fold:fold")(ClusterView(), started) == fold(ClusterView(), started)


def test_old_submodule_does_not_replace_the_function_of_the_same_name() -> None:
    assert inspect.unwrap(old("talk.export.page:page")) is inspect.unwrap(old("talk.export:page"))
    assert callable(old("talk.export:page"))


def test_crdt_functions_take_plain_values() -> None:
    def call(name: str, *args: object) -> Any:
        module = name.partition(":")[0]
        return old(f"cluster.model.values.{name}")(
            old(f"cluster.model.values.{module}:EMPTY"), *args
        )

    counter = call("counter:apply", 5, ("a", 1))
    assert old("cluster.model.values.counter:total")(counter.entries) == 5
    register = call("register:apply", "x", ("a", 1))
    assert old("cluster.model.values.register:values")(register.entries) == ["x"]
    members = call("aset:delta", crdt.SetAdd(("b", "a")), ("a", 1)).members
    assert old("cluster.model.values.aset:elements")(members) == ["a", "b"]
    assert crdt.to_json_value(call("lww:apply", "x", ("a", 1), 9)) == "x"


def test_chronicle_records_operations_by_number() -> None:
    chronicle = old("cluster.lab.quiz.deeds:Chronicle")(0, deeds_max=10)
    number = chronicle.began("write", "key", 5, b"value")
    chronicle.asks(number, "n2")
    assert chronicle.waiting_to_write() == 5
    chronicle.ended(number, "ok", 9)
    [deed] = chronicle.deeds()
    assert (deed.node, deed.value, deed.outcome, deed.ended) == ("n2", "value", "ok", 9)
    assert chronicle.evidence(siblings=True, until=10).deeds == (deed,)


def test_terms_of_masters_are_recorded() -> None:
    thrones = old("cluster.model.judging.reigns:Thrones")()
    thrones.began("n1", 1, 10)
    thrones.stopped("n1", 20)
    thrones.began("n2", 2, 25)
    thrones.resumed("n1", 30)
    assert (thrones.masters(), thrones.dual_us(37), len(thrones.reigns())) == (("n1", "n2"), 7, 3)
    crowns = old("cluster.sim.compare.crowns:Crowns")(ArchitectureConfig("majority"))
    crowns.hear(fact(facts.TermBegan(3), at=110))
    assert [(r.term, r.began, r.ended) for r in crowns.reigns(100, 150)] == [(3, 11, 51)]


def test_stage_runs_a_cluster_under_the_old_invariants() -> None:
    packets: list[object] = []
    beliefs = old("cluster.sim.pairs.alive.beliefs:Beliefs")()
    stage = old("cluster.sim.pairs.stage:Stage")(
        "right", 1, 3, watcher=beliefs.hear, ear=lambda _host, packet: packets.append(packet)
    )
    world = stage.world
    dots, bounds = (
        old("cluster.sim.check.dots:Dots")(),
        old("cluster.sim.check.bounds:Bounds")(world),
    )
    words = old("cluster.sim.check.words:Words")(lambda _name, _epoch: None)
    incidents = old("cluster.sim.check.incidents:Incidents")(world)
    world.persist_watchers.append(dots.store)
    world.watchers += [incidents.hear]
    world.watchers.append(lambda each: words.hear(each) if each.node == "n4" else None)
    stage.join("n4")
    stage.settle()
    key = next(old("cluster.sim.pairs.copies.holding:owned_by")(stage, "n1", Random(1)))
    stage.call("n1", old("cluster.protocol.requests:PutRequest")(key, b"value"))
    [answer] = stage.load([("n2", old("cluster.protocol.requests:GetRequest")(key))])
    assert answer.shows(b"value")
    world.kill("n3")
    stage.wait(lambda: len(beliefs.who_buries("n3")) == 3, 60_000_000, "n3 is dead")
    bounds.look()
    assert [node.name for node in stage.nodes()] == ["n1", "n2", "n4"]
    assert all((packets, stage.steps, dots.checked, bounds.checked, words.checked))
    with pytest.raises(old("cluster.sim.invariants:InvariantBrokenError")):
        incidents.closed()


def test_old_clients_pass_the_old_invariants_on_their_history() -> None:
    stage = old("cluster.sim.pairs.stage:Stage")("right", 1, 3, DEMO)
    inputs = (2, lambda *_: False)
    answers = old("cluster.sim.check.answers:Answers")(stage.world, *inputs)
    options = old("cluster.sim.faults.options:draw")(1, "none", 1_000_000)
    clients = old("cluster.sim.load.clients:Clients")(stage.world, options, stage.names, [answers])
    answers.history = history = clients.history
    clients.start()
    stage.run(1_000_000)
    clients.stop()
    stage.run(2_000_000)
    keys = {deed.key.encode() for deed in old("cluster.sim.load.deeds:deeds_of")(history)}
    final = {key: found for key in keys if (found := next(iter(stage.copies(key).values())))}
    outcome = old("cluster.sim.check.outcome:Outcome")(history, *inputs)
    exact = old("cluster.sim.check.exact:Exact")(history, *inputs)
    judged = old("cluster.sim.check.judged:Judged")(history, *inputs)
    for key, versions in final.items():
        for judge in (answers.siblings, outcome.judge, exact.judge):
            judge(key, versions, "the end")
    judged.judge(final)
    answers.unwritten()
    assert all((answers.checked, outcome.checked, judged.checked))


def test_experiment_takes_its_size_and_can_be_registered() -> None:
    play = old("cluster.sim.pairs.write_one:play")
    pair = old("cluster.sim.pairs.registry:Pair")("x", 1, "", "", lambda *a: play(*a, keys=20))
    record = pair.play(1)
    assert record.steps
    assert any(0 < claim.of <= 20 for claim in record.claims)
    claim = old("cluster.sim.pairs.record:check")("text", 2, ">=", 1, of=3, of_what="keys")
    assert (claim.held, claim.of) == (True, 3)


async def test_old_handlers_route_requests_to_the_node() -> None:
    requests: list[object] = []

    async def request(command: object) -> None:
        requests.append(command)

    config = msgspec.structs.replace(DEMO, faults_allowed=True)
    node = SimpleNamespace(name="n1", config=config, request=request, fault=lambda *a: [a[0]])
    await old("cluster.api.orders:command")(node, b'{"command": "leave"}')
    assert [type(each).__name__ for each in requests] == ["LeaveCommand"]
    response = old("cluster.api.orders:fault")(node, b'{"kind": "heal"}')
    assert json.loads(response.body) == {"in_force": ["heal"]}
    http_request = old("cluster.api.messages:HttpRequest")("PATCH", "/kv/key", "", {})
    with pytest.raises(old("cluster.api.messages:HttpError")) as error:
        await old("cluster.api.kv:handle")(node, http_request)
    assert error.value.status == 405


async def test_fault_methods_inject_their_faults() -> None:
    async def act(order: str, nodes: str) -> str:
        return f"{order} {nodes}"

    hands = old("tui.web.spectator:AskingHands")(SimpleNamespace(act=act))
    assert [await hands.restart("n1"), await hands.cut("n1", "n2")] == ["start n1", "cut n1,n2"]
    assert await old("tui.sources.sim:SimHands")(hands).partition(("n1",)) == "partition n1"


def test_old_commands_are_current_commands_and_still_match() -> None:
    cut_link, on_node = old("tui.driving.commands:CutLink"), old("tui.driving.commands:OnNode")
    assert cut_link(a="n1", b="n2") == FaultAction("cut", ("n1", "n2"))
    assert on_node("node", "n1") == ShowNode("n1")
    assert not isinstance(FaultAction("heal"), cut_link)
    matched: list[tuple[str, str]] = []
    for command in (cut_link("n1", "n2"), on_node("kill", "n3"), on_node("node", "n4")):
        match command:
            case cut_link(first, second) | on_node(first, second):
                matched.append((first, second))
    assert matched == [("n1", "n2"), ("kill", "n3"), ("node", "n4")]


def test_facts_are_folded_and_described_by_the_old_functions() -> None:
    began, lost = facts.TermBegan(4), facts.FactsLost(3)
    assert old("tui.folding.row:reigning")(NodeView("n1"), began).rule.term == 4
    assert old("tui.judge.court.reigns:of_reigns")(began, "n1") == describe_fact(fact(began))
    assert old("tui.judge.phrases:of_itself")(lost) == describe_fact(fact(lost))
    court = old("tui.folding.court:attend")(ClusterView().court, fact(began), {})
    assert [reign.term for reign in court.reigns] == [4]
    draft = old("tui.folding.draft:Draft")(ClusterView())
    draft.miss(fact(lost), lost)
    view = draft.done()
    assert (view.lost, len(view.events)) == (3, 1)


@pytest.mark.parametrize(
    ("module", "names"),
    [
        ("cluster.model.values.counter", {"Counter", "EMPTY", "total"}),
        ("cluster.snapshot", {"Trouble", "KnownMember"}),
        ("tui.screens.pieces.strip", {"sign", "RANKS"}),
    ],
)
def test_star_import_includes_the_old_names(module: str, names: set[str]) -> None:
    namespace: dict[str, object] = {}
    exec(f"from {module} import *", namespace)
    assert names <= namespace.keys()


@pytest.mark.real
@pytest.mark.parametrize(
    ("imported", "sibling"),
    [
        ("tui.engines.redis.adapter", "tui.engines.redis.slots.PollResult"),
        ("tui.engines.erlang.adapter", "tui.engines.erlang.mesh.ErlangMesh"),
        ("tui.engines.etcd.client", "tui.engines.http.HttpClient"),
    ],
)
def test_old_package_has_the_submodules_that_an_import_loaded(imported: str, sibling: str) -> None:
    run_python("-c", f"import {imported}; {sibling}")


@pytest.mark.real
def test_old_module_can_be_run() -> None:
    assert run_python("-m", "cluster.model.values.counter") == ""
    run_python("-m", "cluster.lab.guard")
    assert run_python("-m", "cluster.sim.trial.worker") == ""


@pytest.mark.real
def test_current_code_does_not_load_the_restored_names() -> None:
    code = f"{SERVE}; import sys, cluster.__main__, tui.app, talk.stage.app; print(*sys.modules)"
    loaded = {name for name in run_python("-c", code).split() if ".compat." in name}
    own = {name for name in loaded if name.startswith(("cluster.", "tui.", "talk."))}
    assert own == {
        "cluster.compat.shim",
        "cluster.compat.tables",
        "cluster.compat.aliases",
        "cluster.compat.name_clash",
    }
