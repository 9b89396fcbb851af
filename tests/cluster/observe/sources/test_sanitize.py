"""Tests that names, texts and numbers from external systems are safe to draw and to store."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import fields

from cluster.facts.node import SnapshotTaken, SuspicionConfirmed, SuspicionRaised
from cluster.facts.pack import pack_facts, unpack_facts
from cluster.observe.fold.fold import fold
from cluster.observe.polling.errors import PollErrorKind
from cluster.observe.polling.poll import LoggedFact, Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.sources.sanitize import (
    NAME_MAX,
    NUMBER_MAX,
    safe_name,
    safe_text,
    sanitize_poll,
)
from cluster.observe.view.model import LAB, OBSERVER, ClusterView
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import FollowedMaster, RingTable

ALIVE = MemberState.ALIVE
WILD = (
    "\x1b]0;pwned\x07\x1b[2Jz@127.0.0.1",
    "\u202eabc",
    "l\n1",
    "\x9b31m",
    "a,b:dead",
    "observer",
    "lab",
    "x" * 5_000,
    "é" * 60,
    "\ud800",
    "a\n",
    "..",
)


def row_of(name: str) -> PolledNode:
    """Return a node's poll result that uses `name` in every text field and has oversized numbers."""
    node, address = NodeId(name), Address(f"{name}:1")
    opinions = {node: PolledState(ALIVE, address), NodeId("b"): PolledState(MemberState.SUSPECT)}
    table = RingTable("0", (node,), 1, 1, ((0,),))
    large = {node: 10**21, NodeId("b"): -(10**21)}
    return PolledNode(
        name=node,
        opinions=opinions,
        polled_address=address,
        engine=f"redis {name}",
        started_at=-(10**23),
        health=2**70,
        last_contact=large,
        ring=table,
        leadership=FollowedMaster(node, 2**64, leads=True),
        confirmations=large,
        keys=300 * 10**18,
        operations_per_s=float("inf"),
        lag_us=2**64,
        resident_bytes=2**8000,
        round_trips=large,
        extras=((name, name),) * 1_000,
    )


def test_invalid_names_become_distinct_safe_names() -> None:
    found = [safe_name(name) for name in WILD]
    assert len(set(found)) == len(WILD)
    assert {OBSERVER, LAB, *WILD} & {*found} == {"..", "a,b:dead", "é" * 60}
    assert all(len(name) <= NAME_MAX and name.isprintable() for name in found)
    assert safe_name("app_1@10-0-0-1.svc.local") == "app_1@10-0-0-1.svc.local"
    assert safe_name("a b") != safe_name("a-b")


def test_arbitrary_node_data_can_be_drawn_and_stored() -> None:
    for name in WILD:
        differ = PollDiffer(1)
        rows = {NodeId(name): row_of(name)}
        facts = differ.diff(Poll(1_000_000, 250_000, rows, {NodeId("\x1b[2J"): f"no {name}"}))
        facts += differ.diff(Poll(3_000_000, 250_000, rows, {NodeId("127.0.0.1:7"): f"no {name}"}))
        raised = SuspicionRaised(NodeId("b"), 1, 0, NodeId(name), "silent", 0)
        facts += filter(
            None, [differ.fact_from_log(LoggedFact(3_100_000, NodeId(name), raised, "inferred"))]
        )
        kept = unpack_facts(pack_facts(facts, [fact.at for fact in facts])).facts
        assert kept == facts, name
        view = fold(ClusterView(), facts)
        assert {*view.nodes} == {safe_name(name), "b"}
        assert {*view.nodes[safe_name(name)].beliefs} == {"b"}
        assert all(event.text.isprintable() for event in view.events), name


def test_row_with_an_empty_name_is_skipped() -> None:
    rows = {NodeId(name): row_of(name) for name in ("", "n1")}
    facts = PollDiffer(1).diff(Poll(1, 1, rows))
    assert {fact.node for fact in facts} == {"n1"}


def test_numbers_are_clamped_to_the_storable_range() -> None:
    (fact, *_) = PollDiffer(1).diff(Poll(9, 1, {NodeId("n1"): row_of("n1")}))
    assert isinstance(fact.payload, SnapshotTaken)
    assert (fact.payload.keys, fact.payload.started_at) == (NUMBER_MAX, 9)


def test_logged_name_is_sanitized_like_the_polled_name() -> None:
    differ = PollDiffer(1)
    wild = NodeId("\x1b[2J")
    held = {NodeId("n1"): PolledState(ALIVE), wild: PolledState(MemberState.SUSPECT)}
    differ.diff(Poll(1, 1, {NodeId("n1"): PolledNode(NodeId("n1"), held)}))
    confirmed = SuspicionConfirmed(wild, NodeId(""), 1, 0)
    fact = differ.fact_from_log(LoggedFact(2, NodeId("n1"), confirmed, "inferred"))
    assert fact is not None
    assert fact.payload == SuspicionConfirmed(safe_name(wild), NodeId(""), 1, 0)


@given(st.text(st.characters(), max_size=400))
def test_safe_text_has_no_control_characters(text: str) -> None:
    said = safe_text(text)
    assert said.isprintable()
    assert len(said) <= 300
    said.encode()


@given(st.text(st.characters(), min_size=1, max_size=400))
def test_safe_name_is_deterministic_and_idempotent(text: str) -> None:
    assert safe_name(safe_name(text)) == safe_name(text) == safe_name(text)


def test_failure_kinds_keep_the_same_keys_as_the_messages() -> None:
    names = [NodeId(name) for name in (*WILD, "b")]
    rows = {NodeId("b"): PolledNode(NodeId("b"), {})}
    failures: dict[NodeId, PollErrorKind] = dict.fromkeys(names, "refused")
    poll = sanitize_poll(Poll(1, 1, rows, dict.fromkeys(names, "down"), failures=failures))
    assert len(poll.silent) == len(WILD)
    assert poll.failures == dict.fromkeys(poll.silent, "refused")


def test_every_text_field_of_a_finding_is_sanitized() -> None:
    texts = [field.name for field in fields(Finding) if field.type is str and field.name != "code"]
    finding = Finding("member-away", **dict.fromkeys(texts, "\x1b[2J"))
    (clean,) = sanitize_poll(Poll(1, 1, {}, findings=(finding,))).findings
    assert {"impact", "next_step"} <= set(texts)
    assert [name for name in texts if not getattr(clean, name).isprintable()] == []
