"""Tests of `status --watch` and `status --wait`."""

from __future__ import annotations

import argparse
import re
import sys

import pytest
from msgspec.structs import replace

from masterless.cli.commands import inspection
from masterless.cli.errors import EXIT_UNREACHABLE, CommandError, NoAnswerError
from masterless.cli.http_requests import FailoverAddresses
from masterless.cli.text.status_report import build_status
from tests.tui.story import DEAD, QUIET, view_at


@pytest.fixture(autouse=True)
def unwrapped_output(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove COLUMNS, which pytest's workers inherit and which makes `status` wrap its lines."""
    monkeypatch.delenv("COLUMNS", raising=False)


def test_watch_fails_over_when_the_specified_node_is_unreachable() -> None:
    watched, up = FailoverAddresses("n1"), {"n1", "n2"}
    asked: list[str] = []

    def one(http_address: str) -> str:
        asked.append(http_address)
        if http_address not in up:
            raise NoAnswerError(f"nobody at {http_address}")
        return http_address

    watched.add(["n1", "n2", "", "n3"])
    assert watched.query_with_failover(one) == "n1"
    up.remove("n1")
    assert watched.query_with_failover(one) == "n2"
    asked.clear()
    assert watched.query_with_failover(one) == "n2"
    assert asked == ["n2"], "a hung node is not retried on every poll"
    up.clear()
    silent = watched.query_with_failover(one)
    assert isinstance(silent, CommandError)
    assert silent.code == EXIT_UNREACHABLE
    up.add("n1")
    assert watched.query_with_failover(one) == "n1"


def test_watch_continues_through_an_outage_until_ctrl_c(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    views = iter([(view_at(QUIET), QUIET), None, None, (view_at(DEAD), DEAD)])

    def cluster_view(at: str) -> object:
        found = next(views)
        if found is None:
            raise NoAnswerError(f"no node answers at {at}")
        return found

    turns = iter(range(2))

    def wait() -> None:
        if next(turns, None) is None:
            raise KeyboardInterrupt

    monkeypatch.setattr(inspection, "cluster_view", cluster_view)
    monkeypatch.setattr(inspection, "wait_a_second", wait)
    monkeypatch.setattr(FailoverAddresses, "add", lambda *_: None)
    with pytest.raises(KeyboardInterrupt):
        inspection.status_command(
            argparse.Namespace(
                address="n1", json=False, strict=False, without=None, watch=True, wait=None
            )
        )
    output = capsys.readouterr().out
    assert build_status(view_at(QUIET), QUIET).verdict in output
    assert output.count("no node answers at n1") == 1


def waited(capsys: pytest.CaptureFixture[str], within_s: float = 60.0) -> tuple[int, str, str]:
    """Run `status --wait`, and return its exit status, standard output and standard error."""
    args = argparse.Namespace(
        address="n1", json=False, strict=False, without=None, watch=False, wait=within_s
    )
    code = inspection.status_command(args)
    output = capsys.readouterr()
    return code, output.out, output.err


def test_wait_continues_while_the_ring_changes_between_healthy_polls(monkeypatch, capsys) -> None:
    quiet = view_at(QUIET)

    def with_ring(digest):
        nodes = {k: replace(n, ring=replace(n.ring, digest=digest)) for k, n in quiet.nodes.items()}
        return replace(quiet, nodes=nodes), quiet.at

    polls = map(with_ring, "abcddd")
    monkeypatch.setattr(inspection, "cluster_view", lambda _: next(polls))
    monkeypatch.setattr(inspection, "wait_a_second", lambda: None)
    assert (waited(capsys)[0], next(polls, None)) == (0, None)


def test_wait_returns_once_the_restarted_node_has_its_partitions_and_data(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    quiet = view_at(QUIET)
    first, *_ = quiet.nodes
    ring = quiet.nodes[first].ring
    assert ring is not None
    # A node that had left restarts. The other nodes form a healthy cluster without it.
    small = replace(ring, members=ring.members[1:], owners=((0, 1, 2),) * ring.partitions)
    without = {name: replace(node, ring=small) for name, node in quiet.nodes.items()}
    copying = {**quiet.nodes, first: replace(quiet.nodes[first], filling=7)}
    steps = [
        None,
        view_at(DEAD),
        replace(quiet, nodes=without),
        replace(quiet, nodes=copying),
        quiet,
        replace(quiet, nodes=copying),
        quiet,
        quiet,
    ]
    views = iter(steps)

    def cluster_view(at: str) -> object:
        found = next(views)
        if found is None:
            raise NoAnswerError(f"no node answers at {at}")
        return found, found.at

    monkeypatch.setattr(inspection, "cluster_view", cluster_view)
    monkeypatch.setattr(inspection, "wait_a_second", lambda: None)
    code, output, meanwhile = waited(capsys)
    assert (code, next(views, None)) == (0, None)
    assert output.startswith(build_status(quiet, quiet.at).verdict)
    reasons = [line.partition(": ")[2] for line in meanwhile.splitlines()]
    assert reasons[0] == "no node answers at n1"
    assert "n4" in reasons[1]
    assert [re.findall(r"n?\d+", reason) for reason in reasons[2:]] == [[first], ["7", first]]
    views = iter([replace(quiet, nodes=copying)])
    code, _, meanwhile = waited(capsys, 1e-9)
    assert code == 1, "the wait times out"
    assert reasons[-1] in meanwhile


@pytest.mark.parametrize(
    ("is_terminal", "height", "count"), [(True, 12, 2), (True, 60, 1), (False, 12, 1)]
)
def test_watch_repeats_a_verdict_that_would_scroll_off_the_terminal(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    is_terminal: bool,
    height: int,
    count: int,
) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    monkeypatch.setenv("COLUMNS", "60")
    monkeypatch.setenv("LINES", str(height))
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    monkeypatch.setattr(inspection, "cluster_view", lambda _: (view_at(DEAD), DEAD))
    monkeypatch.setattr(inspection, "wait_a_second", interrupt)
    with pytest.raises(KeyboardInterrupt):
        inspection.status_command(
            argparse.Namespace(
                address="n1", json=False, strict=False, without=None, watch=True, wait=None
            )
        )
    rows = capsys.readouterr().out.splitlines()
    visible = rows[1 - height :] if is_terminal else rows  # The cursor needs the last row.
    verdict = build_status(view_at(DEAD), DEAD).verdict
    assert verdict in " ".join(map(str.strip, visible))
    assert " ".join(map(str.strip, rows)).count(verdict) == count
