"""Tests that an oversized or undecodable response from an Erlang node doesn't prevent the adapter
from reading the node's other responses.
"""

from __future__ import annotations

import pytest

from cluster.observe.polling.poll import Poll
from cluster.values.members import NodeId
from masterless.adapters.erlang import client as erlang_node
from masterless.adapters.erlang.dist.terms import Atom, Opaque, Term
from masterless.adapters.erlang.node_details import NodeResponses, detail_rows
from masterless.adapters.erlang.readers.node import COUNTED_MAX
from tests.masterless.adapters.erlang.fake import REFUSED, Call, Fake, chars, plain
from tests.masterless.adapters.erlang.polling import NAME, OTHER, kinds, until, watched

LATER = Opaque(b"\xfe\x01\x02")
"""A term with a tag that no Erlang release uses."""


@pytest.mark.slow
async def test_undecodable_response_does_not_close_the_connection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(erlang_node, "SLOW_POLL_EVERY_S", 0.0)
    calm = plain(NAME)
    odd: set[str] = {"registered_names"}

    def answers(call: Call) -> Term:
        return [LATER] if call[1] in odd else calm(call)

    async with Fake(NAME, answers).up() as fake, watched(fake) as adapter:
        poll = await until(adapter, lambda poll: line_for(poll, groups_total=1) is not None)
        assert shows(poll, unread={"global:registered_names"})
        assert line_for(poll, names_total=1) is None
        odd.clear()
        poll = await until(adapter, lambda poll: line_for(poll, names_total=1) is not None)
        assert line_for(poll, unread={"any"}) is None
        assert (len(fake.callers), fake.hung_up) == (1, 0)


@pytest.mark.slow
async def test_very_many_names_and_groups_are_counted_but_not_listed() -> None:
    calm = plain(NAME)
    counts: dict[str, Term] = {"pg": 100_001, "global_names": COUNTED_MAX}

    def answers(call: Call) -> Term:
        return counts.get(str(call[2][0]), 0) if call[:2] == ("ets", "info") else calm(call)

    async with Fake(NAME, answers).up() as fake, watched(fake) as adapter:
        poll = await until(adapter, lambda poll: line_for(poll, groups_total=1) is not None)
        assert shows(poll, groups=(), groups_total=100_001)
        assert (line_for(poll, names_total=1) or "").startswith("2, ")
        assert {("global", "registered_names", 0)} == kinds(fake) & {
            ("global", "registered_names", 0),
            ("pg", "which_groups", 0),
            ("pg", "get_members", 1),
        }


def shows(poll: Poll, **answers) -> bool:
    """Return whether the polled node's details contain the lines that `NodeResponses(**answers)`
    would produce.
    """
    expected = set(detail_rows(NodeResponses(**answers)))
    assert expected
    return NodeId(NAME) in poll.rows and expected <= set(poll.rows[NodeId(NAME)].extras)


def line_for(poll: Poll, **answers) -> str | None:
    """Return the text of one line in the polled node's details. `answers` are the fields of
    `NodeResponses` that produce the line's label.
    """
    ((label, _),) = detail_rows(NodeResponses(**answers))
    return dict(poll.rows[NodeId(NAME)].extras).get(label) if NodeId(NAME) in poll.rows else None


@pytest.mark.parametrize("answer", [LATER, REFUSED, Atom("undefined")])
async def test_node_without_a_readable_peer_list_is_silent_not_isolated(answer: Term) -> None:
    calm = plain(NAME, OTHER)

    def answers(call: Call) -> Term:
        return answer if call[1:] == ("nodes", ()) else calm(call)

    async with Fake(NAME, answers).up() as fake, watched(fake) as adapter:
        poll = await until(adapter, lambda poll: bool(poll.silent))
        assert not poll.rows
        assert poll.failures == {NAME: "other"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("function", "argument", "answer", "subject"),
    [
        ("registered_names", "", [LATER], "the result of global:registered_names"),
        ("system_info", "otp_release", chars("30"), "OTP 30"),
        ("system_info", "db_nodes", Atom("new"), "Mnesia"),
        ("system_info", "tables", REFUSED, "Mnesia"),
        ("registered", "", REFUSED, "the cluster libraries"),
        ("select", "global_locks", [(Atom("new"), 1, 2)], "the `global` locks"),
    ],
)
async def test_unknown_response_is_a_skipped_check(function, argument, answer, subject) -> None:
    calm = plain(NAME)

    def answers(call: Call) -> Term:
        is_odd = call[1] == function and (not argument or call[2][0] == argument)
        return answer if is_odd and len(call[2]) < 3 else calm(call)

    for responses, is_skipped in ((calm, False), (answers, True)):
        async with Fake(NAME, responses).up() as fake, watched(fake) as adapter:
            poll = await until(adapter, lambda poll: bool(poll.rows))
        assert (subject in {check.subject for check in poll.skipped_checks}) is is_skipped
