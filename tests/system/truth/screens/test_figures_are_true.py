"""Compares the painted rates, latencies, hints and outages with what was really sent and stored."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import cycle, pairwise

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported
from cluster.facts.observer import WorkloadCounted
from cluster.node.report import NodeStatusReporter
from cluster.protocol.messages import PutRequest
from cluster.sim.clients import quiz
from cluster.sim.simulator import START
from cluster.version import VERSION
from tests.system.truth.judges.figure_checks import (
    FigureJudge,
    Painted,
    disagreements,
    painted_figures,
    row_of_columns,
)
from tests.system.truth.judges.figure_ledger import CLIENTS, CountedCluster
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tests.tui.story import with_selection
from tests.tui.tabs.overview.inspected import node_table, with_history
from tests.tui.tabs.overview.simulated import InspectedCluster
from tui.explain.followed import retained_traces
from tui.scene import Scene
from tui.stage_state import StageSelection
from tui.tabs.metrics.plot_contents import build_charts
from tui.tabs.registry import paint_screen

SIZES = (120, 36), (80, 24), (200, 55)


def on_time(facts: Sequence[Fact], _now: int) -> Sequence[Fact]:
    return facts


def inspected(facts: Sequence[Fact], _now: int) -> list[Fact]:
    return [fact for fact in facts if fact.node != CLIENTS]


def _is_disturbed(at: int) -> bool:
    return (at - START) % (5 * SECOND) >= 2_600 * MS


def missing(facts: Sequence[Fact], _now: int) -> list[Fact]:
    """Lose about half of the reports of n2 and of the workload."""

    def is_lost(fact: Fact) -> bool:
        is_report = isinstance(fact.payload, MetricsReported | WorkloadCounted)
        return is_report and fact.node in ("n2", CLIENTS) and _is_disturbed(fact.at - 500 * MS)

    return [fact for fact in facts if not is_lost(fact)]


class Late:
    """Delays the facts of n2 by up to 2.4 seconds."""

    def __init__(self) -> None:
        self._held: list[Fact] = []

    def __call__(self, facts: Sequence[Fact], now: int) -> list[Fact]:
        if _is_disturbed(now):
            self._held += [fact for fact in facts if fact.node == "n2"]
            return [fact for fact in facts if fact.node != "n2"]
        released, self._held = self._held, []
        return [*released, *facts]


@pytest.fixture
def uneven_reports(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the nodes and the workload report at irregular intervals, as on a busy computer."""
    intervals = cycle(ms * MS for ms in (250, 40, 700, 260, 1_600, 90, 310))
    emit_metrics = NodeStatusReporter.emit_metrics

    def report_node(reporter: NodeStatusReporter) -> None:
        emit_metrics(reporter)
        reporter.out.set_timer(("pulse",), reporter.out.now + next(intervals))

    def report_workload(players, interval_us: int = quiz.COUNT_US) -> None:
        players._world.emit(players.totals.take_totals(players.now, interval_us))
        wait_us = next(intervals)
        players._world.after(wait_us, lambda: report_workload(players, wait_us))

    monkeypatch.setattr(NodeStatusReporter, "emit_metrics", report_node)
    monkeypatch.setattr(quiz.QuizClients, "_emit_workload_totals", report_workload)


def cluster_of(channel=on_time, architecture: str = "masterless") -> CountedCluster:
    options = {"answers_per_s": 20, "partitions": 8, "profile": "interactive"}
    return CountedCluster(channel, 4, architecture=architecture, **options)


def hint_range(cluster: CountedCluster, node: str, at: int, target: str = "") -> tuple[int, int]:
    """Return the fewest and the most hints that a node has had since its last report."""
    since = max(ended for _, ended in cluster.ledger.reported[node] if ended <= at)
    stored = [counts for when, counts in cluster.hints[node] if since <= when <= at]
    counts = [each[target] if target else each.total() for each in stored]
    return min(counts), max(counts)


def moments(cluster: CountedCluster) -> Iterator[FigureJudge]:
    """Kill n1 and restart it, and yield a judge every 1.15 seconds."""
    for step in range(10):
        if command := {2: "kill n1", 6: "start n1"}.get(step):
            cluster.run(command)
        cluster.advance(1_150 * MS)
        yield FigureJudge(cluster.ledger, cluster.scene, ["n1"] if 2 <= step <= 7 else [])


def check_figures(cluster: CountedCluster) -> set[Painted]:
    checked: set[Painted] = set()
    for judge, size in zip(moments(cluster), cycle(SIZES)):
        figures = set(painted_figures(judge.scene, size))
        for figure in figures:
            if figure.quantity == "hints":
                truth = hint_range(cluster, figure.source, cluster.now)
            else:
                truth = judge.true_range(figure)
            assert truth is not None, (figure, cluster.now - START)
            assert truth[0] <= figure.value <= truth[1], (figure, cluster.now - START)
        assert not disagreements(figures)
        check_past_writes(judge)
        checked |= figures
    return checked


def check_past_writes(judge: FigureJudge) -> None:
    chart = build_charts(judge.scene)["answers"]
    if judge.scene.view.load is None:
        return
    ends = range(chart.end, START + 4 * SECOND, -SECOND)
    for line in chart.lines:
        for end, value in zip(ends, reversed(line.values), strict=False):
            truth = judge.rate([CLIENTS], line.word, end)
            assert value is None if truth is None else truth[0] <= value <= truth[1], end - START


@pytest.mark.slow
def test_every_figure_is_true_and_equal_on_every_tab() -> None:
    checked = check_figures(cluster_of())
    assert {each.screen for each in checked} >= {
        "overview",
        "members",
        "recovery",
        "metrics",
        "node",
        "status",
    }
    assert {each.quantity for each in checked if each.value} >= {
        *("saved", "lowest", "ops", "reads", "writes", "messages", "data", "probe", "repair"),
        *("writes p99", "writes p50", "reads p99", "ops p99", "ops p50", "hints"),
    }


@pytest.mark.slow
@pytest.mark.usefixtures("uneven_reports")
def test_figures_are_true_with_uneven_reports() -> None:
    assert len(check_figures(cluster_of())) > 100


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("architecture", ["masterless", "single", "majority"])
@pytest.mark.parametrize("reports", ["late", "missing", "inspected"])
def test_figures_are_true_with_imperfect_reports(reports: str, architecture: str) -> None:
    channel = {"late": Late(), "missing": missing, "inspected": inspected}[reports]
    checked = check_figures(cluster_of(channel, architecture))
    assert len(checked) > 100
    if (reports, architecture) == ("late", "single"):
        assert "outage" in {each.quantity for each in checked}


@pytest.mark.slow
def test_failed_requests_do_not_count_as_served() -> None:
    checked = check_figures(cluster_of(inspected, "single"))
    assert {"served", "failed"} <= {each.quantity for each in checked}


@pytest.mark.slow
def test_counting_reads_as_writes_is_detected() -> None:
    successes = 0

    def miscounted(fact: Fact) -> Fact:
        nonlocal successes
        if not isinstance(fact.payload, WorkloadCounted):
            return fact
        successes += fact.payload.successes
        return replace(fact, payload=replace(fact.payload, acknowledged=successes))

    with pytest.raises(AssertionError, match="saved"):
        check_figures(cluster_of(lambda facts, _: list(map(miscounted, facts))))


@pytest.mark.slow
def test_dated_cards_have_the_hints_of_their_time() -> None:
    cluster = cluster_of().run("kill n2", 9, "start n2", 2)
    began = cluster.view.incidents[-1].began
    scene = with_selection(cluster.scene, stage=StageSelection(began, "hints"))
    text = "\n".join(paint_screen("recovery", scene, 120, 36).lines())
    at = began + round(float(re.findall(r"at \+([\d.]+) s +n1", text)[0]) * SECOND)
    painted = row_of_columns(text, "hints")
    assert painted
    for node, count in painted.items():
        fewest, most = hint_range(cluster, node, at)
        assert fewest <= count <= most


@pytest.mark.slow
def test_an_absent_proxy_is_no_outage() -> None:
    cluster = cluster_of(architecture="single").run("split n3", 6, "heal", 4)
    assert cluster.ledger.longest_silence_us(CLIENTS, cluster.now) < SECOND
    assert "outage" not in {each.quantity for each in painted_figures(cluster.scene, (80, 24))}
    assert not build_charts(cluster.scene)["answers"].empty_periods
    text = "\n".join(paint_screen("recovery", cluster.scene, 120, 36).lines())
    assert "outage" not in text
    (lane_s,) = re.findall(r"(?m)^│ n3  [^│]* ([\d.]+) s │", text)
    assert 5 < float(lane_s) <= cluster.ledger.longest_silence_us("n3", cluster.now) / SECOND + 0.05


@pytest.mark.slow
def test_an_extreme_from_a_partial_history_is_omitted() -> None:
    scene = cluster_of().run("kill n2", 6).scene
    late = replace(scene, view=replace(scene.view, history=scene.view.history[-8:]))
    assert not re.search(r"max \d", "".join(paint_screen("recovery", late, 120, 36).lines()))


@pytest.mark.slow
def test_a_late_observer_omits_the_maximum_of_a_short_failure_that_it_missed() -> None:
    observer = LateObserver(Schedule([("kill", "n3"), 1, ("start", "n3"), 0.3], facts_max=25))
    scene = Scene(view=observer.dashboard(2), now=observer.now)
    text = "".join(paint_screen("recovery", scene, 120, 36).lines())
    assert "2 of 3 replicas" in text
    assert "max 0" not in text


@pytest.mark.slow
def test_invalid_requests_are_no_outage() -> None:
    cluster = CountedCluster(inspected, 3, background_writes=False)
    for _ in range(100):  # Each write without a context adds a sibling, up to a limit.
        for _ in range(2):
            cluster.world.ask("n1", PutRequest(b"key", b"value"), lambda _: None)
        cluster.advance(60 * MS)
    assert all(sample.rates.failed for sample in cluster.view.nodes["n1"].samples[-10:])
    chart = build_charts(cluster.scene)["answers"]
    assert not any(chart.lines[1].values)
    assert "bad" not in {period.role for period in chart.empty_periods}


@pytest.mark.slow
def test_metrics_marks_an_observed_death_and_return() -> None:
    cluster = cluster_of(inspected).run("kill n4", 6)
    assert "on 3 of 4 nodes" in "".join(paint_screen("metrics", cluster.scene, 80, 24).lines())
    lines = paint_screen("metrics", cluster.run("start n4", 3).scene, 120, 36).lines()
    assert re.search("n4 dead.*n4 back", lines[3])


@pytest.mark.slow
@pytest.mark.parametrize("fault", [("kill n1", 3, "start n1"), ("pause n1", 1, "resume n1")])
def test_metrics_brackets_the_outage_that_the_clients_measured(fault: tuple) -> None:
    cluster = cluster_of(architecture="single").run(*fault, 4)
    saved = [at for at, _ in cluster.ledger.events[CLIENTS, "saved"]]
    last_saved, next_saved = max(pairwise(saved), key=lambda pair: pair[1] - pair[0])
    periods = build_charts(cluster.scene)["answers"].empty_periods
    (bracket,) = (each for each in periods if each.ended > last_saved)
    assert last_saved <= bracket.began <= last_saved + 200 * MS
    assert bracket.ended == next_saved
    assert bracket.ended - bracket.began == cluster.view.load.unwritten_us


@pytest.mark.slow
def test_the_current_outage_lasts_until_a_request_is_served() -> None:
    cluster = cluster_of(architecture="single").run("kill n1", 2)
    assert 1_500 * MS < cluster.view.load.current_outage_us < 2_100 * MS
    assert cluster.run("start n1", 3).view.load.current_outage_us < 100 * MS


HINT_SENTENCES = (
    r"(?P<count>\d+) hints? waits? for (?:(?P<target>n\d)|delivery)",
    r"Once (?P<target>n\d) is back: it receives (?P<count>\d+) hint",
    r"Once reconnected: [^│]* receive (?P<count>\d+) hint",
    r"(?P<count>\d+) hints? for (?P<target>n\d)(?: on |  )",
    r"(?P<count>\d+) hints? (?:so far|in all|for [n\d, ]+ and n\d;)",
    r"(?P<target>n\d) was [^│]* has (?P<count>\d+) hints? waiting",
    r"(?P<holders>n\d) stores (?P<count>\d+) hints? for (?P<target>n\d)",
)


@pytest.mark.slow
def test_hint_counts_in_sentences_are_those_of_the_running_nodes() -> None:
    cluster, judged = cluster_of(), set()
    for commands, running in (
        (("kill n1", 3), "n2 n3 n4"),
        (("pause n2", 4), "n3 n4"),
        (("start n1", "resume n2", 3, "split n4", 4), "n1 n2 n3 n4"),
    ):
        scene = cluster.run(*commands).scene
        pages = [(tab, scene) for tab in ("overview", "ring", "recovery")]
        pages += [("node", replace(scene, selected=name)) for name in ("n1", "n3")]
        text = "│".join(line for page in pages for line in paint_screen(*page, 160, 45).lines())
        for pattern in HINT_SENTENCES:
            for match in re.finditer(pattern, text):
                said = {"holders": running, "target": ""} | match.groupdict("")
                holders, target = said["holders"].split(), said["target"]
                ranges = [hint_range(cluster, name, cluster.now, target) for name in holders]
                fewest, most = map(sum, zip(*ranges, strict=True))
                assert fewest <= int(said["count"]) <= most, match[0]
                judged.add(pattern)
    assert judged == set(HINT_SENTENCES)


@pytest.mark.slow
def test_a_narrow_ring_legend_says_what_it_counts() -> None:
    cluster = cluster_of()
    for problems, name in enumerate(("n1", "n2"), 1):
        lines = paint_screen("overview", cluster.run(f"kill {name}", 2).scene, 80, 24).lines()
        panel = "\n".join(line[:24] for line in lines[3:])
        assert len(re.findall(r"\d (?:have|are|need|lack) ", panel)) == problems
        assert "partitions" in panel.lower()


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_inspected_overview_has_each_nodes_failures_and_latency(size: tuple[int, int]) -> None:
    cluster = cluster_of(inspected)
    cluster.run("split n4", 4)
    text = "\n".join(paint_screen("overview", cluster.scene, *size).lines())
    failures = row_of_columns(re.sub(r" of \d+", lambda m: " " * len(m[0]), text), "failed/10s")
    assert failures.keys() == cluster.scene.view.nodes.keys()
    assert failures["n4"] > 0
    for name, count in failures.items():
        reported_at = cluster.ledger.reported[name][-1][1]
        assert count == len(cluster.ledger.durations(name, "failed", 0, reported_at))
    text = re.sub(r"(\d)\.(\d) s", r"\g<1>\g<2>00 ", text)  # Convert to milliseconds.
    latencies = row_of_columns(text, "p99")
    assert latencies.keys() == failures.keys()
    judge = FigureJudge(cluster.ledger, cluster.scene)
    for name, ms in latencies.items():
        low, high = judge.true_range(Painted("overview", name, "ops p99", ms))
        assert low <= ms <= high


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("architecture", ["masterless", "majority"])
def test_every_cell_of_the_operators_table_is_true(architecture: str) -> None:
    cluster = cluster_of(inspected, architecture)
    cluster.run("kill n2", 1, "start n2", 1, "kill n2", 1, "start n2")
    started_at = {"n2": cluster.now}
    hosts = cluster.session.simulation.world.hosts
    scene = with_history(cluster.run(3).scene)
    judge = FigureJudge(cluster.ledger, scene)
    for name, row in node_table(paint_screen("overview", scene, 120, 36)).items():
        for title, quantity in (("ops/s", "ops"), ("p99 ms", "ops p99")):
            low, high = judge.true_range(Painted("overview", name, quantity, float(row[title])))
            assert low <= float(row[title]) <= high, (name, title)

    scene = with_history(cluster.run("split n4", 4).scene)
    table = node_table(paint_screen("overview", scene, 120, 36))
    assert table.keys() == hosts.keys()
    assert int(table["n4"]["failed/10s"]) > 0
    for name, row in table.items():
        host, began = hosts[name], started_at.get(name, START)
        assert (row["address"], row["version"]) == (host.http_address, VERSION)
        assert int(row["restarts"]) == host.boots - 1
        uptime_s = (cluster.now - began) / SECOND
        assert uptime_s - 2 < int(row["uptime"].removesuffix("s")) <= uptime_s
        reported_at = cluster.ledger.reported[name][-1][1]
        since = max(began, reported_at - 10 * SECOND)
        assert int(row["failed/10s"]) == len(cluster.ledger.durations(name, "failed", since, reported_at))  # fmt: skip
        if architecture == "masterless":
            low, high = hint_range(cluster, name, cluster.now)
            assert low <= int(row["hints"]) <= high
    # The Members tab has the other figures too, and `test_numbers_are_judged.py` judges them there.
    judged = {"address", "version", "restarts", "uptime", "failed/10s", "hints", "ops/s", "p99 ms"}
    assert table["n1"].keys() - judged <= {"node", "state", "master", "keys", "replicas"}


@pytest.mark.slow
def test_the_row_p99_covers_the_request_that_is_drawn_below_it() -> None:
    cluster = InspectedCluster(answers_per_s=3, profile="lan").run(12)
    for _ in range(40):
        scene = cluster.run(1).scene
        frame = paint_screen("overview", scene, 120, 36)
        (drawn_ms,) = re.findall(r" of \S+ \(([\d.]+) ms\)", "\n".join(frame.lines()))
        row = row_of_columns("\n".join(frame.lines()), "p99")
        assert row[retained_traces(scene).playing.about] >= float(drawn_ms)
