"""Tests of the short labels of nodes."""

from __future__ import annotations

from cluster.observe.view.node_labels import abbreviate_names, with_labels


def test_names_are_shortened_to_their_distinct_part() -> None:
    assert abbreviate_names(["a@host", "b@host"], 4) == {"a@host": "a", "b@host": "b"}
    assert abbreviate_names(["host:7001", "host:7002"], 4) == {
        "host:7001": "7001",
        "host:7002": "7002",
    }
    assert abbreviate_names(["same-name-1", "same-name-2"], 3) == {
        "same-name-1": "s1",
        "same-name-2": "s2",
    }
    assert [*abbreviate_names(["depot@10.77.0.1", "depot@10.77.0.2"], 8).values()] == [".1", ".2"]
    assert [*abbreviate_names(["r27001", "r27003"], 5).values()] == ["27001", "27003"]


def test_names_of_several_kinds_keep_the_part_in_which_they_differ() -> None:
    stores = [f"prod-eu-west-1-{word}-storage.example.co.uk" for word in ("alpha", "omega")]
    labels = abbreviate_names(["7", "cache", *stores], 5)
    assert list(labels.values()) == ["7", "cache", "alpha", "omega"]


def test_pods_of_two_replica_sets_keep_their_suffixes() -> None:
    pods = ["cart-7d9f8b6c5d-hb7wn", "cart-7d9f8b6c5d-x2k4p", "cart-5c6b7f9d84-qzlm2"]
    assert list(abbreviate_names(pods, 8).values()) == ["hb7wn", "x2k4p", "qzlm2"]


def test_a_name_that_could_be_a_word_stays_in_a_sentence() -> None:
    labels = {"replica": "re…ca", "replica-2": "r2"}
    assert with_labels("replica-2 lost a replica", labels) == "r2 lost a replica"
