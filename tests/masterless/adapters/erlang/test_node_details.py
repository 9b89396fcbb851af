"""Tests of the labelled metrics that the dashboard shows for an Erlang node."""

from __future__ import annotations

from cluster.values.snapshot import ProcessRow
from masterless.adapters.erlang.dist.terms import Atom, ErlangRecord, Map, Term
from masterless.adapters.erlang.node_details import NodeResponses, ProcessCount, detail_rows
from masterless.adapters.erlang.replies import (
    as_integer,
    charlist_to_str,
    format_term,
    parse_app_versions,
    parse_bytes_by_category,
)
from masterless.adapters.erlang.rpc.calls import NO_ANSWER, CallResult
from tests.masterless.adapters.erlang.fake import chars


def test_node_without_responses_has_no_lines() -> None:
    assert detail_rows(NodeResponses()) == ()


def test_each_reported_value_has_a_line() -> None:
    responses = NodeResponses(
        run_queue=3,
        processes=1_204,
        processes_max=262_144,
        schedulers=2,
        memory={"total": 20_000_000, "ets": 1_500_000},
        busiest=(ProcessRow("<0.9.0>", "my_server", "", "", 1_700, 0, 0),),
        ports=12,
        ports_max=65_536,
        tables=31,
        largest=(("sessions", 1_200_000),),
        tick_s=60,
        release="27",
        version="15.2.7",
        names=(ProcessCount("leader", 1, 1), ProcessCount("game:7", 0, 1)),
        names_total=2,
        groups=(ProcessCount("chat", 2, 5),),
        groups_total=30,
        applications={"elixir": "1.14.0", "horde": "0.9.0", "kernel": "8.5"},
        mnesia_nodes=("a@h", "b@h"),
        mnesia_tables=4,
    )
    assert dict(detail_rows(responses)) == {
        "run queue": "3",
        "processes": "1,204",
        "longest mailbox": "1,700 at my_server",
        "of its memory": "MB: ets 1.5",
        "schedulers": "2; limit of 262,144 processes",
        "ETS tables": "31: sessions 1.2 MB",
        "ports": "12 of 65,536",
        "gives up the silent": "after 45 to 75 s (net_ticktime 60)",
        "Erlang/OTP": "27 (erts 15.2.7)",
        "global names": "2, 1 here: leader",
        "pg groups": "30, 1 of the first 1 here: chat 2/5",
        "Mnesia": "runs on a@h, b@h; 4 tables",
        "Elixir": "1.14.0",
        "also runs": "horde 0.9.0 (state not inspected)",
    }


def test_counted_and_undecodable_values_have_lines() -> None:
    answers = NodeResponses(groups=(), groups_total=100_001, unread={"global:registered_names"})
    assert dict(detail_rows(answers)) == {
        "pg groups": "100,001 (too many to list)",
        "not understood": "global:registered_names",
    }


def test_unexpected_responses_parse_as_empty() -> None:
    mixed: list[Term] = [1, (2,), Map(())]
    answers: list[CallResult] = [NO_ANSWER, Atom("undefined"), b"x", 7, [], mixed]
    for odd in answers:
        assert parse_bytes_by_category(odd) == {}
        assert parse_app_versions(odd) == {}
        assert isinstance(charlist_to_str(odd), str)
        assert isinstance(as_integer(odd, -1), int)


def test_names_of_every_term_type_are_formatted() -> None:
    assert format_term(Atom("leader")) == "leader"
    assert format_term((Atom("game"), 7)) == "game:7"
    assert format_term(b"room-1") == "room-1"
    assert format_term(chars("text")) == "text"
    assert (
        format_term((Atom("game"), ErlangRecord(Atom("shop"), Atom("cart"), (), ())))
        == "game:#shop:cart"
    )
    assert format_term(Map(())) == "…"
