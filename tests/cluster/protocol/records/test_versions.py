"""Tests of dotted version vectors: merge laws, siblings and actor reuse."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.protocol.records.versions import (
    EMPTY,
    Record,
    Versions,
    actor_id_for_write,
    contains_or_supersedes,
    merge,
    node_of_actor,
    put,
)
from cluster.values.replicas import Context


class Replicas:
    """Three replicas of one key, and a record of which writes superseded which earlier writes."""

    def __init__(self) -> None:
        self.held: list[Record | None] = [None, None, None]
        self.boots = [1, 1, 1]
        self.serial = 0
        self.writes = 0
        self.superseded: set[bytes] = set()

    def versions(self, replica: int) -> Versions:
        record = self.held[replica]
        return record.versions if record is not None else EMPTY

    def put(self, replica: int, read_from: int | None) -> None:
        context: Context = {}
        if read_from is not None:
            seen = self.versions(read_from)
            context = seen.context
            self.superseded |= {s.value or b"" for s in seen.siblings}
        self.writes += 1
        self.serial += 1
        held = self.held[replica]
        actor = actor_id_for_write(held, f"n{replica}", self.boots[replica], self.serial)
        value = b"%d" % self.writes
        after = put(self.versions(replica), context, actor, value, "text/plain", 0)
        self.held[replica] = Record(after, actor)

    def sync(self, source: int, target: int) -> None:
        if self.held[source] is None:
            return
        held = self.held[target]
        merged = merge(self.versions(target), self.versions(source))
        self.held[target] = Record(merged, held.local_actor if held is not None else "")

    def hand_off_and_forget(self, source: int, target: int) -> None:
        """Deliver a fallback node's record to a replica, and delete it from the fallback node,
        which can store the key again later.
        """
        self.sync(source, target)
        self.held[source] = None

    def restart(self, replica: int) -> None:
        self.boots[replica] += 1


steps = st.lists(
    st.one_of(
        st.tuples(st.just("put"), st.integers(0, 2), st.none() | st.integers(0, 2)),
        st.tuples(st.just("sync"), st.integers(0, 2), st.integers(0, 2)),
        st.tuples(st.just("forget"), st.integers(0, 2), st.integers(0, 2)),
        st.tuples(st.just("restart"), st.integers(0, 2), st.none()),
    ),
    max_size=30,
)


def run_script(script: list[tuple[str, int, int | None]]) -> Replicas:
    world = Replicas()
    for what, a, b in script:
        if what == "put":
            world.put(a, b)
        elif what == "sync" and b is not None:
            world.sync(a, b)
        elif what == "forget" and b is not None and a != b:
            world.hand_off_and_forget(a, b)
        elif what == "restart":
            world.restart(a)
    return world


@pytest.mark.slow
@given(steps)
def test_merge_commutes_associates_and_is_idempotent_over_diverged_replicas(
    script: list[tuple[str, int, int | None]],
) -> None:
    world = run_script(script)
    a, b, c = (world.versions(i) for i in range(3))
    assert merge(a, b) == merge(b, a)
    assert merge(merge(a, b), c) == merge(a, merge(b, c))
    assert merge(a, a) == a
    assert contains_or_supersedes(merge(a, b), a)


@pytest.mark.slow
@given(steps)
def test_write_survives_until_a_client_that_observed_it_replaces_it(
    script: list[tuple[str, int, int | None]],
) -> None:
    world = run_script(script)
    everything = merge(merge(world.versions(0), world.versions(1)), world.versions(2))
    left = {s.value for s in everything.siblings}
    expected = {b"%d" % i for i in range(1, world.writes + 1)} - world.superseded
    assert left == expected


def test_a_write_that_read_the_siblings_resolves_them() -> None:
    one = put(EMPTY, {}, "n1.1.1", b"red", "", 0)
    two = put(EMPTY, {}, "n2.1.1", b"green", "", 0)
    both = merge(one, two)
    assert [s.value for s in both.siblings] == [b"red", b"green"]
    after = put(both, both.context, "n1.1.1", b"blue", "", 0)
    assert [s.value for s in after.siblings] == [b"blue"]
    assert merge(after, both) == after


def test_blind_write_keeps_unobserved_siblings() -> None:
    one = put(EMPTY, {}, "n1.1.1", b"red", "", 0)
    after = put(one, {}, "n1.1.1", b"green", "", 0)
    assert [s.value for s in after.siblings] == [b"red", b"green"]


def test_write_replaces_the_values_that_its_client_has_read() -> None:
    red = put(EMPTY, {}, "n1", b"red", "", 0)
    both = put(red, {}, "n1", b"green", "", 0)
    after = put(both, {"n1": 1, "n2": 7}, "n1", b"blue", "", 0)
    assert [(s.value, s.counter) for s in after.siblings] == [(b"green", 2), (b"blue", 3)]
    assert after.context == {"n1": 3, "n2": 7}


def test_merge_drops_a_replaced_value_and_keeps_shared_and_unseen_values() -> None:
    old = put(EMPTY, {}, "n1", b"old", "", 0)
    common = put(old, {}, "n2", b"shared", "", 0)
    a = put(common, {}, "n3", b"unseen", "", 0)
    b = put(common, old.context, "n4", b"new", "", 0)
    for merged in (merge(a, b), merge(b, a)):
        assert [s.value for s in merged.siblings] == [b"shared", b"unseen", b"new"]
        assert merged.context == {"n1": 1, "n2": 1, "n3": 1, "n4": 1}


def test_actor_is_reused_only_for_the_same_stored_record_and_epoch() -> None:
    held = Record(EMPTY, "n1.5.2")
    assert actor_id_for_write(held, "n1", 5, 9) == "n1.5.2"
    assert actor_id_for_write(held, "n1", 6, 1) == "n1.6.1"
    assert actor_id_for_write(None, "n1", 5, 9) == "n1.5.9"
    assert actor_id_for_write(Record(EMPTY), "n1", 5, 10) == "n1.5.a"
    assert node_of_actor("n1.5.2") == "n1"


def test_reusing_an_actor_after_dropping_its_record_would_lose_a_write() -> None:
    # Reusing a writer ID (actor) gives two writes the same version identifier (dot), as in Riak's
    # bug kv679. `actor_for_write` prevents this.
    first = put(EMPTY, {}, "n1.5.1", b"first", "", 0)
    again = put(EMPTY, {}, "n1.5.1", b"second", "", 0)
    assert {s.value for s in merge(first, again).siblings} != {b"first", b"second"}


def test_long_random_histories_converge() -> None:
    rng = Random(7)
    world = Replicas()
    for _ in range(2_000):
        kind = rng.randrange(4)
        a, b = rng.randrange(3), rng.randrange(3)
        if kind == 0:
            world.put(a, rng.choice([None, b]))
        elif kind == 1 or a == b:
            world.sync(a, b)
        else:
            world.put(a, a)
    for source in range(3):
        for target in range(3):
            world.sync(source, target)
    for target in range(3):
        world.sync(2, target)
    assert world.versions(0) == world.versions(1) == world.versions(2)
