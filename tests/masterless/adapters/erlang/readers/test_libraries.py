"""Tests that cluster libraries are read without side effects or calls to unrelated servers.

The responses come from three real nodes with Horde 0.10.0, Swarm 3.4.0, Phoenix.PubSub 2.2.0 and
libcluster 3.5.0 on Elixir 1.14 and OTP 25.
"""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from cluster.values.members import NodeId
from masterless.adapters.erlang.dist.handshake import ErlangError
from masterless.adapters.erlang.dist.terms import Atom, ErlangRef, Map, Pid, Term
from masterless.adapters.erlang.elixir.horde import find_horde_instances
from masterless.adapters.erlang.elixir.remote import RpcClient
from masterless.adapters.erlang.node_details import NodeResponses, detail_rows
from masterless.adapters.erlang.readers.libraries import (
    UNKNOWN,
    HordeSummary,
    LibclusterTopology,
    LibraryReader,
    LibraryState,
    PresenceTracker,
    RegisteredNames,
    detected_library_names,
    library_detail_rows,
)
from masterless.adapters.erlang.replies import format_term
from masterless.adapters.erlang.rpc.calls import (
    NO_ANSWER,
    CallNotAllowedError,
    CallResult,
    RemoteCall,
    encode_call,
    is_call_allowed,
)
from tests.masterless.adapters.erlang.dist.test_terms import ZOO
from tests.masterless.adapters.erlang.fake import REFUSED, Call, Fake, chars, plain
from tests.masterless.adapters.erlang.polling import MYSELF, until, watched

A, C = "a@127.0.0.1", "c@127.0.0.1"
LIBRARIES = ("horde", "swarm", "phoenix_pubsub", "libcluster", "libring")
BEGUN: dict[str, Term] = {
    "Elixir.My.Names": (Atom("Elixir.Horde.RegistryImpl"), Atom("init"), 1),
    "Elixir.My.Rooms": (Atom("Elixir.Horde.DynamicSupervisorImpl"), Atom("init"), 1),
    "Elixir.My.Tracker": (Atom("supervisor"), Atom("Elixir.Phoenix.Tracker"), 1),
    "Elixir.My.ClusterSupervisor": (Atom("supervisor"), Atom("Elixir.Cluster.Supervisor"), 1),
    "Elixir.Shop.Cart": (Atom("Elixir.Shop.Cart"), Atom("init"), 1),
}
BESIDE = (
    *("Elixir.My.Names.Crdt", "Elixir.My.Names.Supervisor", "Elixir.My.Rooms.Crdt"),
    *("Elixir.My.Rooms.ProcessesSupervisor", "Elixir.My.Tracker_shard0"),
    *("Elixir.My.Tracker_shard1", "Elixir.Shop.Cart.Crdt", "Elixir.Swarm.Registry", "rex"),
)
"""Other registered process names. `Shop.Cart.Crdt` looks like a name of Horde's, but belongs to an
unrelated server.
"""
REGISTERED = [Atom(name) for name in (*BEGUN, *BESIDE)]
PLACES = {name: Pid(Atom(A), number, 0, 7) for number, name in enumerate(BEGUN, 180)}
NODES: Term = [Atom(A), Atom(C)]


WORKERS: Term = [
    ((Atom("worker"), b"c", 2), Pid(Atom(A), 228, 0, 7)),
    ((Atom("worker"), b"a", 3), Pid(Atom(C), 233, 0, 7)),
]
PUBS: Term = [
    (Atom("pubs"), Pid(Atom(A), 186, 0, 7), Atom("worker"), [Atom("Elixir.Cluster.Strategy.Epmd")])
]


def real(call: Call) -> Term:
    """Return the response to `call` that was recorded from the first of the real nodes."""
    module, function, arguments = call
    first = arguments[0] if arguments else ""
    match module, function, first:
        case "erlang", "whereis", Atom():
            return PLACES.get(first, Atom("undefined"))
        case "proc_lib", "translate_initial_call", Pid(id=number):
            return BEGUN[list(BEGUN)[number - 180]]
        case "Elixir.Swarm", "registered", _:
            return WORKERS
        case "ets", "info", "swarm_registry":
            return 2
        case "ets", "info", _:
            return 4
        case "ets", "select_count", _:
            return 1
        case "supervisor", "which_children", "Elixir.My.ClusterSupervisor":
            return PUBS
        case _:
            return REFUSED


class Node:
    """A node that returns the recorded responses, unless a test overrides them."""

    def __init__(self) -> None:
        self.other: dict[tuple[str, str], CallResult] = {}
        self.silent: set[tuple[str, str]] = set()
        self.now = 0.0
        self.asked: list[RemoteCall] = []
        self.reader = LibraryReader(A, self.ask, lambda: self.now, format_term)
        self.remote = RpcClient(lambda requests, _timeout: self.ask(requests))

    async def ask(self, questions: Sequence[RemoteCall]) -> list[CallResult]:
        """Respond to a remote call."""
        self.asked += questions
        assert all(is_call_allowed(question) for question in questions)
        if any((each.module, each.function) in self.silent for each in questions):
            raise ErlangError(f"{A} does not answer")
        return [self._answer(each) for each in questions]

    def _answer(self, question: RemoteCall) -> CallResult:
        key = (question.module, question.function)
        if key in self.other:
            return self.other[key]
        answer = real((question.module, question.function, question.arguments))
        return NO_ANSWER if answer is REFUSED else answer

    async def read(self, *applications: str) -> LibraryState:
        """Read the state of the node's libraries."""
        return await self.reader.read(REGISTERED, applications or LIBRARIES)

    def of(self, module: str, function: str) -> list[RemoteCall]:
        """Return the RPC calls to `module:function` that this fake node has received."""
        return [each for each in self.asked if (each.module, each.function) == (module, function)]


NAMES = HordeSummary("Elixir.My.Names", (A, C), RegisteredNames(3, 2, ("room-a3", "room-b1")))
SUPERVISOR = HordeSummary("Elixir.My.Rooms", (A, C), children=4)
STATE = LibraryState(
    (NAMES, SUPERVISOR),
    RegisteredNames(2, 1, ("worker:c:2",)),
    (PresenceTracker("Elixir.My.Tracker", 8, 2, 2),),
    (LibclusterTopology("pubs", "Epmd"),),
)
NOT_UNDERSTOOD = LibraryState(
    (HordeSummary(NAMES.name, None, RegisteredNames()), HordeSummary(SUPERVISOR.name)),
    RegisteredNames(),
    (PresenceTracker("Elixir.My.Tracker", UNKNOWN, 2, 2),),
)


async def test_every_running_library_is_read() -> None:
    assert await Node().read() == replace(STATE, hordes=())


async def test_server_that_only_resembles_horde_is_not_called() -> None:
    node = Node()
    hordes = await find_horde_instances(node.remote, NodeId(A), {*REGISTERED})
    assert {horde.name for horde in hordes} == {"Elixir.My.Names", "Elixir.My.Rooms"}
    asked_of = [each for each in node.asked if "Elixir.Shop.Cart" in each.arguments]
    assert {each.function for each in asked_of} == {"whereis"}


async def test_library_that_is_not_running_is_not_queried() -> None:
    node = Node()
    assert await node.read("kernel", "elixir") == LibraryState()
    assert node.asked == []


async def test_remote_process_is_not_queried() -> None:
    node = Node()
    node.other["erlang", "whereis"] = Pid(Atom(C), 9, 0, 7)
    assert await find_horde_instances(node.remote, NodeId(A), {*REGISTERED}) == []
    assert (await node.read("libcluster")).topologies == ()
    assert node.of("proc_lib", "translate_initial_call") == []


async def test_many_names_are_counted_and_not_read() -> None:
    node = Node()
    node.other["ets", "info"] = 1_000_000
    state = await node.read()
    assert state.swarm == RegisteredNames(1_000_000)
    assert node.of("Elixir.Swarm", "registered") == []


async def test_unresponsive_server_is_retried_with_exponential_backoff() -> None:
    node = Node()
    children = ("supervisor", "which_children")
    node.silent.add(children)
    times: list[int] = []
    for second in range(0, 600, 15):
        node.now = float(second)
        before = len(node.of(*children))
        assert not (await node.read("libcluster")).topologies
        if len(node.of(*children)) > before:
            times.append(second)
    assert times == [0, 60, 180, 420]
    node.silent.clear()
    node.now = 1_000.0
    assert (await node.read("libcluster")).topologies == STATE.topologies


async def test_unexpected_responses_are_marked_as_not_understood() -> None:
    odd: list[CallResult] = [NO_ANSWER, Atom("undefined"), b"x", [7], [(1, 2, 3)], Map(()), (1,)]
    for answer in odd:
        node = Node()
        node.other["ets", "info"] = answer
        node.other["supervisor", "which_children"] = answer
        assert await node.read() == replace(NOT_UNDERSTOOD, hordes=())


async def test_names_in_an_unexpected_format_are_still_counted() -> None:
    node = Node()
    node.other["Elixir.Swarm", "registered"] = NO_ANSWER
    state = await node.read()
    assert state.swarm == RegisteredNames(2)


async def test_arbitrary_responses_still_produce_lines() -> None:
    questions = {(each.module, each.function) for each in (await _all()).asked}
    for key in questions:
        for junk in (*ZOO, NO_ANSWER):
            node = Node()
            node.other[key] = junk
            assert all(figure for _, figure in library_detail_rows(await node.read()))


async def _all() -> Node:
    node = Node()
    await node.read()
    return node


@pytest.mark.parametrize(
    "question",
    [
        RemoteCall("Elixir.Horde.Registry", "select", (Atom("Elixir.My.Names"), [])),
        RemoteCall("ets", "select_count", (Atom("t"), [(Atom("_"), [], [(Atom("halt"),)])])),
        RemoteCall("ets", "info", (Atom("t"),)),
        RemoteCall("ets", "tab2list", (Atom("swarm_registry"),)),
        RemoteCall("Elixir.Horde.DynamicSupervisor", "count_children", (Atom("Elixir.My.Rooms"),)),
        RemoteCall("Elixir.Horde.Cluster", "set_members", (Atom("Elixir.My.Names"), [])),
        RemoteCall("Elixir.Swarm", "whereis_name", (Atom("x"),)),
        RemoteCall("application", "get_env", (Atom("libcluster"), Atom("topologies"))),
    ],
)
def test_mutating_or_revealing_calls_are_forbidden(question: RemoteCall) -> None:
    assert not is_call_allowed(question)
    with pytest.raises(CallNotAllowedError):
        encode_call(question, MYSELF, ErlangRef(MYSELF.node, 4, (1, 0, 0)))


@pytest.mark.slow
async def test_libraries_are_read_over_a_connection() -> None:
    others = plain(A)

    def answers(call: Call) -> Term:
        if call[1] == "which_applications":
            return [(Atom(name), chars(name), chars("3.4.0")) for name in LIBRARIES]
        if call[1] == "registered" and call[0] == "erlang":
            return [*REGISTERED]
        found = real(call)
        return others(call) if found is REFUSED else found

    async with Fake(A, answers).up() as fake, watched(fake) as adapter:
        poll = await until(
            adapter, lambda poll: any("Swarm" in dict(row.extras) for row in poll.rows.values())
        )
        shown = poll.rows[NodeId(A)].extras
        assert ("Swarm", "2 names, 1 here: worker:c:2") in shown
        assert any(text.endswith("libring)") for _, text in shown)
        assert fake.others == []
        assert all(is_call_allowed(RemoteCall(*call)) for call in fake.calls)


def test_running_library_that_was_not_read_is_reported() -> None:
    responses = NodeResponses(
        applications={"horde": "0.10.0", "swarm": "3.4.0"},
        libraries=LibraryState(swarm=RegisteredNames(0, 0)),
    )
    assert dict(detail_rows(responses)) == {
        "Swarm": "0 names, 0 here",
        "also runs": "horde 0.10.0, swarm 3.4.0 (not inspected: horde)",
    }
    assert detected_library_names(responses.libraries) == {"swarm"}


def test_lines_are_truncated_without_cutting_numbers() -> None:
    nodes = tuple(f"n{number}@h{number}" for number in range(12))
    held = LibraryState(
        hordes=(
            HordeSummary("rooms", nodes, None, 1),
            HordeSummary("one", ("n@a", "n@b"), RegisteredNames(1, 1, ("x",))),
        ),
        trackers=(PresenceTracker("t", 1_204, -1, 1),),
    )
    assert list(library_detail_rows(held)) == [
        ("Horde rooms", "12 members (n0, n1, n2, n3 and 8 more); 1 child here"),
        ("Horde one", "2 members (n@a, n@b); 1 name, 1 here: x"),
        ("Phoenix t", "1,204 presences; 1 shard"),
    ]


def test_lines_for_each_state_of_a_library() -> None:
    assert dict(library_detail_rows(STATE)) == {
        "Horde My.Names": "2 members (a, c); 3 names, 2 here: room-a3, room-b1",
        "Horde My.Rooms": "2 members (a, c); 4 children here",
        "Swarm": "2 names, 1 here: worker:c:2",
        "Phoenix My.Tracker": "8 presences, 2 here; 2 shards",
        "libcluster": "pubs using Epmd",
    }
    assert dict(library_detail_rows(NOT_UNDERSTOOD)) == {
        "Horde My.Names": "members unreadable; names unreadable",
        "Horde My.Rooms": "members unreadable; children unreadable",
        "Swarm": "names unreadable",
        "Phoenix My.Tracker": "presences unreadable",
    }
    partial = LibraryState((HordeSummary("rooms", answers=False),), RegisteredNames(1_000_000))
    assert dict(library_detail_rows(partial)) == {
        "Horde rooms": "not responding",
        "Swarm": "1,000,000 names",
    }
