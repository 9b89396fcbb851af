"""Tests which states of an Elixir application the health checks report as problems."""

import pytest

from cluster.observe.rings.ring_ranges import build_layout
from cluster.values.observer.observed import NamedProcess
from masterless.adapters.erlang.dist.terms import Atom, Improper, Map, Pid
from masterless.adapters.erlang.elixir.health.checker import CONVERGES_US, ApplicationHealthChecker
from masterless.adapters.erlang.elixir.horde import HordeMember, HordeState
from masterless.adapters.erlang.elixir.names import GLOBAL, RegistryNames
from masterless.adapters.erlang.elixir.presence import PresenceReplica, Presences
from masterless.adapters.erlang.elixir.pubsub import PubSubState
from masterless.adapters.erlang.elixir.rings import TEMPLATE, parse_ring
from masterless.adapters.erlang.elixir.state import ApplicationState
from masterless.adapters.erlang.elixir.syntax import NAME_MAX, format_name

A, B, C = "a@h", "b@h", "c@h"
START = 1_000_000_000
CARTS = Atom("Elixir.Carts")


def horde(*alive, dead=(), **options):
    statuses = dict.fromkeys(alive, "alive") | dict.fromkeys(dead, "dead")
    members = {HordeMember(CARTS, node): status for node, status in statuses.items()}
    state = HordeState(CARTS, Pid(Atom(A), 1, 0, 1), False, members=members, **options)
    return {"hordes": {"Carts": state}, "registered": frozenset({CARTS})}


def pubsub(pool, broadcast_pool, members=(A, B)):
    shards = dict.fromkeys(range(1, pool + 1), frozenset(members))
    targets = frozenset(range(1, broadcast_pool + 1))
    return {"pubsubs": {"Bus": PubSubState(shards, frozenset(shards), targets)}}


def ring(*owners):
    tokens = {(index + 1) << 30: [owner] for index, owner in enumerate(owners)}
    return {"rings": {"carts": build_layout(TEMPLATE, tokens)}}


def name(text, registry="Registry"):
    return {"names": {registry: RegistryNames(1, (NamedProcess(registry, text, A),))}}


def cluster(a, b, *, connected=True):
    return {
        A: ApplicationState(frozenset([B] * connected), **a),
        B: ApplicationState(frozenset([A] * connected), **b),
    }


OTHER = {"registered": frozenset({"rex"})}
CASES = {
    "equal members": (horde(A, B), horde(A, B), []),
    "one node never joined": (horde(A, B), horde(B), ["horde-members-differ"]),
    "running member marked dead": (horde(A, dead=[B]), horde(A, B), ["horde-members-differ"]),
    "node is starting": (horde(A), horde(B) | {"is_changing": True}, []),
    "fixed member is down": (horde(A, B, dead=[C]), horde(A, B, dead=[C]), ["horde-member-absent"]),
    "automatic member is stale": (*[horde(A, B, dead=[C], follows_nodes=True)] * 2, []),
    "member lacks the process": (horde(A, B), OTHER, ["horde-not-running"]),
    "new member lacks the process": (horde(A, B), OTHER | {"is_new": True}, []),
    "equal pools": (pubsub(2, 2), pubsub(2, 2), []),
    "pools differ": (pubsub(1, 1), pubsub(2, 2), ["pubsub-pools-differ"]),
    "pool is being migrated safely": (pubsub(1, 1), pubsub(2, 1), []),
    "pg is out of sync": (pubsub(1, 1, [A]), pubsub(1, 1), ["pubsub-members-differ"]),
    "node without PubSub": (pubsub(1, 1, [A]), {}, []),
    "equal trackers": (*[{"trackers": {"Presence": 4}}] * 2, []),
    "tracker pools differ": (
        {"trackers": {"Presence": 16}},
        {"trackers": {"Presence": 32}},
        ["tracker-pools-differ"],
    ),
    "tracker has stopped": ({"trackers": {"Presence": 4}}, {"trackers": {"Presence": 0}}, []),
    "equal rings": (ring(A, B), ring(A, B), []),
    "ring lacks a member": (ring(A, B), ring(A), ["rings-differ"]),
    "ring is empty on one node": (ring(A, B), ring(), ["rings-differ"]),
    "weights differ": (ring(A, B), ring(A, B, B), ["rings-differ"]),
    "ring owner is down": (ring(A, C), ring(A, C), ["ring-owner-absent"]),
    "ring owner is a shell": (ring(C) | {"hidden": frozenset({C})}, {}, ["ring-owner-hidden"]),
    "ring owners are not nodes": (*[ring('"user@cache"', ":shard")] * 2, []),
    "different names": (name("1"), name('"1"'), []),
    "same name": (name("1"), name("1"), ["name-runs-twice"]),
    "same global name": (name("1", GLOBAL), name("1", GLOBAL), ["name-runs-twice"]),
    "global is not shared": (*[name("1", GLOBAL) | {"connects_all": False}] * 2, []),
}


@pytest.mark.parametrize("scenario", CASES)
def test_problem_is_reported_only_after_it_persists(scenario):
    a, b, expected = CASES[scenario]
    checker, states = ApplicationHealthChecker(), cluster(a, b)
    assert checker.check(states, set(), START) == ((), bool(expected))
    findings, unsettled = checker.check(states, set(), START + CONVERGES_US)
    assert ([finding.subcode for finding in findings], unsettled) == (expected, False)


@pytest.mark.parametrize("connected", [True, False])
def test_global_duplicate_has_a_next_step_if_the_nodes_are_connected(connected):
    checker = ApplicationHealthChecker()
    states = cluster(name("1", GLOBAL), name("1", GLOBAL), connected=connected)
    checker.check(states, set(), START)
    (finding,), _ = checker.check(states, set(), START + CONVERGES_US)
    assert bool(finding.next_step) is connected


def test_partition_reports_duplicates_but_not_each_disagreement():
    a, b = (horde(node) | ring(node) | name("1") for node in (A, B))
    checker, states = ApplicationHealthChecker(), cluster(a, b, connected=False)
    checker.check(states, set(), START)
    findings, _ = checker.check(states, set(), START + CONVERGES_US)
    assert [(finding.subcode, finding.nodes) for finding in findings] == [
        ("name-runs-twice", (A, B))
    ]


@pytest.mark.parametrize("replicates", [True, False])
def test_presences_of_a_busy_node_are_reported_only_if_their_copy_stays_the_same(replicates):
    def presences(total, second):
        return {"presences": Presences({("Presence", A): PresenceReplica(total, (total,))}, second)}

    checker = ApplicationHealthChecker()
    for second in range(6):
        states = cluster(presences(second + 1, second), presences(second * replicates, second))
        findings, unsettled = checker.check(states, set(), START + second * 1_000_000)
    assert ([f.subcode for f in findings], unsettled) == (
        [] if replicates else ["presences-differ"],
        False,
    )


def test_processes_that_move_one_after_another_are_not_duplicates():
    checker = ApplicationHealthChecker()
    for second in range(20):
        states = cluster(name(str(second)), name(str(second)))
        assert checker.check(states, set(), START + second * 1_000_000)[0] == ()


@pytest.mark.parametrize(
    ("alive", "dead", "expected"),
    [("ab", "c", True), ("a", "bc", False), ("a", "b", False), ("b", "a", True)],
)
def test_quorum_ignores_the_first_of_an_even_number_of_members(alive, dead, expected):
    assert horde(*alive, dead=dead)["hordes"]["Carts"].has_quorum() is expected


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("\x9b2J\u202e".encode(), r'"\u{9B}2J\u{202E}"'),
        ((Atom("a\x7f"), Improper((1,), 2)), r'{:"a\u{7F}", [1 | 2]}'),
    ],
)
def test_unusual_name_is_printable_elixir(name, expected):
    assert format_name(name) == expected


def test_different_names_are_formatted_differently():
    terms = [1, 1.0, b"1", Atom("1"), [49], (1,), b"\xff", Map(((1, 1),)), b"x" * 99, b"x" * 98]
    texts = {format_name(term) for term in terms}
    assert len(texts) == len(terms)
    assert max(map(len, texts)) == NAME_MAX


@pytest.mark.parametrize("tree", [1, (1, (1, 2)), (1, (-1, 1, "nil", "nil"))])
def test_malformed_ring_is_not_parsed(tree):
    assert parse_ring([("ring", Map((("ring", tree), ("nodes", []))))]) is None
