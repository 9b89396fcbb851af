"""Tests of `flow`: starting stream-processing pipelines and merging the nodes' statistics."""

from __future__ import annotations

import re
from typing import Any
from unittest.mock import Mock

import msgspec
import pytest

import masterless
from cluster.config import DEMO
from cluster.node.streams.pipeline import spec_error_message
from cluster.values.pipelines import FlowSpec
from masterless.cli.commands import flow as flow_command
from masterless.cli.commands.flow import build_pipeline_request
from masterless.cli.errors import CommandError
from masterless.cli.text.flow import (
    PipelineMonitor,
    count_queued_items,
    merge_pipeline_reports,
    stalled_pipelines,
)
from tests.masterless.cli.scenarios import called, quiz, stage_reply


def test_options_produce_a_valid_pipeline() -> None:
    spec = quiz("--mode", "shed", "--rate", "500", "--cost-ms", "2", "--limit", "100")
    assert spec_error_message(spec, DEMO.flow) == ""
    assert [(s.name, s.kind, s.node) for s in spec.stages] == [
        ("source", "producer", "n1"),
        ("work1", "relay", "n2"),
        ("sink", "consumer", "n3"),
    ]
    assert (spec.stages[0].rate_per_s, spec.stages[1].cost_us) == (500, 2_000)
    assert (spec.stages[1].limit_per_s, spec.way) == (100, "shed")


def test_last_stage_does_the_work_in_a_two_stage_pipeline() -> None:
    args = called("start", "quiz", "--on", "n1", "n2")
    spec = msgspec.convert(build_pipeline_request(args), FlowSpec)
    assert spec_error_message(spec, DEMO.flow) == ""
    assert spec.stages[-1].cost_us == 5_000


@pytest.mark.parametrize(
    "words", [("start",), ("start", "quiz"), ("stop",), ("start", "q", "--on", "n1")]
)
def test_usage_error_prints_one_line(
    words: tuple[str, ...], capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(["flow", "127.0.0.1:9", *words]) == 2
    captured = capsys.readouterr()
    assert captured.out == ""
    assert len(captured.err.splitlines()) == 1


def test_stages_are_read_from_their_nodes_and_unreachable_nodes_are_listed() -> None:
    spec = quiz("--max-demand", "100")
    found = merge_pipeline_reports({
        "n1": stage_reply(spec, "n1", 0, waiting=1_234, waited_us=2_000_000),
        "n2": stage_reply(spec, "n2", 1, queue=57, limit=100, left=200, p99_us=440_000),
        "n3": None,
    })  # fmt: skip
    assert found["silent"] == ["n3"]
    (flow,) = found["flows"]
    assert [stage["now"] is None for stage in flow["stages"]] == [False, False, True]
    lines = PipelineMonitor().record_and_format(found, 1_000_000)
    assert lines[0].startswith("n3 ")
    assert "n3" in lines[1]
    assert (flow["stalled_at"], stalled_pipelines(found)) == (["n3"], ["quiz"])
    assert count_queued_items(found, "quiz") == 57
    assert {"1,234", "2.0"} <= set(lines[2].split())
    assert {"57", "100"} <= set(lines[3].split())
    assert "p99 0.44 s" in lines[3]
    assert "n3" in lines[4]


def test_pipeline_is_stalled_by_a_missing_node_but_not_by_an_unstarted_stage() -> None:
    spec = quiz()
    untold: dict[str, Any] = {"node": "n3", "flows": [], "stages": []}
    known = {"n1": stage_reply(spec, "n1", 0), "n2": stage_reply(spec, "n2", 1)}
    found = merge_pipeline_reports({**known, "n3": untold})
    assert stalled_pipelines(found) == []
    assert stalled_pipelines(merge_pipeline_reports({**known})) == ["quiz"]


def test_timed_pipeline_ends_with_totals_once_its_queues_are_empty() -> None:
    spec = quiz("--mode", "shed", "--for", "2")

    def ended(queued: int) -> dict[str, int] | None:
        found = merge_pipeline_reports({
            "n1": stage_reply(spec, "n1", 0, entered=2_000, left=2_000),
            "n2": stage_reply(spec, "n2", 1, queue=queued, entered=900, left=800, refused=1_100),
            "n3": stage_reply(spec, "n3", 2, entered=800, left=800),
        })  # fmt: skip
        return found["flows"][0]["ended"]

    assert ended(100) is None
    assert ended(0) == {"arrived": 2_000, "done": 800, "refused": 1_100, "lost": 100}


def test_two_polls_give_a_rate_and_the_queue_length() -> None:
    spec, watch = quiz("--mode", "unbounded"), PipelineMonitor()
    watch.record_and_format(
        merge_pipeline_reports(
            {"n2": stage_reply(spec, "n2", 1, queue=800, limit=200_000, left=200)}
        ),
        1_000_000,
    )
    lines = watch.record_and_format(
        merge_pipeline_reports(
            {"n2": stage_reply(spec, "n2", 1, queue=1_600, limit=200_000, left=400)}
        ),
        2_000_000,
    )
    assert {"1,600", "200,000"} <= set(lines[2].split())
    assert "200/s" in lines[2]


def run_watch(monkeypatch: pytest.MonkeyPatch, *, size: tuple[int, int], is_terminal: bool) -> None:
    """Run `flow --watch` for three polls of a busy pipeline, and one poll that fails."""
    spec = quiz("--mode", "unbounded")
    report = merge_pipeline_reports({
        "n1": stage_reply(spec, "n1", 0, waiting=11_234, waited_us=11_500_000, refused=12_345),
        "n2": stage_reply(spec, "n2", 1, queue=123_456, limit=200_000, p99_us=440_000),
        "n3": stage_reply(spec, "n3", 2, queue=1),
    })  # fmt: skip
    polls = iter([report, report, CommandError("no node responds " * 9, 1)])
    monkeypatch.setattr(flow_command, "_fetch_pipelines", Mock(return_value=report))
    monkeypatch.setattr(
        flow_command.FailoverAddresses, "query_with_failover", lambda *_: next(polls)
    )
    monkeypatch.setattr(
        flow_command, "wait_a_second", Mock(side_effect=[0, 0, 0, KeyboardInterrupt])
    )
    monkeypatch.setattr("sys.stdout.isatty", lambda: is_terminal)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", str(size[0]))
    monkeypatch.setenv("LINES", str(size[1]))
    with pytest.raises(KeyboardInterrupt):
        flow_command.flow_command(called("--watch"))


@pytest.mark.parametrize("size", [(120, 36), (80, 24), (40, 24), (80, 4)])
def test_watch_redraws_in_place_and_fits_the_terminal(
    size: tuple[int, int], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    run_watch(monkeypatch, size=size, is_terminal=True)
    output, errors = capsys.readouterr()
    _, *frames = (re.sub(r"\x1b\[.", "", each).split("\n") for each in output.split("\x1b[H"))
    assert (len(frames), errors) == (4, "")
    assert all(len(frame) <= size[1] for frame in frames)
    assert all(len(line) < size[0] for frame in frames for line in frame)
    assert "no node responds" in frames[-1][0]


def test_watch_appends_to_a_pipe_and_aligns_the_sparklines(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    run_watch(monkeypatch, size=(80, 24), is_terminal=False)
    output, errors = capsys.readouterr()
    assert "\x1b" not in output
    assert "no node responds" in errors
    sparklines = list(filter(None, map(re.compile("[▁-█]+").search, output.splitlines())))
    assert (len(sparklines), len({each.start() for each in sparklines})) == (6, 1)


def test_a_stopped_pipeline_is_not_shown_as_running() -> None:
    answer = stage_reply(quiz(), "n1", 0)
    answer["flows"][0]["stopped"] = True
    (line,) = PipelineMonitor().record_and_format(merge_pipeline_reports({"n1": answer}), 1)
    assert [line] == PipelineMonitor().record_and_format(merge_pipeline_reports({}), 1)
