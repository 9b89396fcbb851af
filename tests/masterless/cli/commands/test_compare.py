"""Tests of `masterless compare`: its table, JSON output, exports and cleanup."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from argparse import Namespace
from functools import cache
from pathlib import Path
from xml.etree import ElementTree

import pytest
from msgspec import convert
from msgspec.structs import replace

import masterless
from cluster.experiments.compare.results import (
    ARCHITECTURES,
    SCHEDULES,
    Comparison,
    LinearizabilityResult,
    all_safety_violations,
)
from cluster.experiments.compare.simulated import compare_architectures
from cluster.experiments.pairs.model import PAIRS, ExperimentRecord
from cluster.util.quantities import number
from masterless.cli.commands import compare as word
from masterless.cli.commands.picture_export import export_comparisons
from masterless.cli.text.compare import availability_chart, comparison_text, comparisons_json
from tests.support.chromium import NEEDS_CHROMIUM, chromium
from tui.pictures.pair import draw_full_experiment

ROOT = Path(__file__).parents[4]


def run(*words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "masterless/__main__.py"), "compare", *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=100, check=False)


def test_command_accepts_every_schedule_and_architecture() -> None:
    assert word.SCHEDULES == SCHEDULES
    assert word.ARCHITECTURES == ARCHITECTURES


@pytest.mark.slow
@pytest.mark.long
def test_table_has_an_availability_strip_and_a_verdict_per_architecture() -> None:
    ran = run("--faults", "kill-master", "--architecture", "masterless", "single")
    assert ran.returncode == 0, ran.stderr
    assert ran.stderr == ""  # The command prints progress only to a terminal.
    lines = ran.stdout.splitlines()
    assert lines[0].startswith("kill-master: ")
    assert any("n1 is killed" in line for line in lines)
    rows = [line.split() for line in lines if line.startswith(("  single", "  masterless"))]
    # The table lists the architectures in historical order, so `single` precedes `masterless`.
    assert [row[0] for row in rows] == ["single", "masterless"] * 2
    assert "▁▁▁" in rows[0][1]
    assert "▁" not in rows[1][1]
    assert " ".join(rows[2][1:]).startswith("Served no requests for ")


@pytest.mark.slow
def test_json_output_is_one_document_with_stable_keys() -> None:
    ran = run("--faults", "split-2-3", "--architecture", "single", "--seed", "5", "--json")
    assert ran.returncode == 0, ran.stderr
    found = json.loads(ran.stdout)
    assert found["fine"] is True
    assert found["broken"] == []
    (schedule,) = found["schedules"]
    assert (schedule["schedule"], schedule["seed"], schedule["real"]) == ("split-2-3", 5, False)
    (row,) = schedule["architectures"]
    assert row["architecture"] == "single"
    assert row["answered"]["tried"] > row["answered"]["ok"] > 0
    assert len(row["availability"]) * schedule["bucket_s"] >= schedule["lasting_s"]
    assert {each["node"] for each in row["asked_meanwhile"]} == {"n1", "n2", "n3", "n4", "n5"}


INVALID_ARGUMENTS = {
    "compare --faults earthquake": "invalid choice",
    "compare --architecture microservices": "invalid choice",
    "compare --for 3": "at least 14 s",
    "compare --seed x": "invalid seed",
    "compare --export a.pdf": "must end in .svg or .html",
    "compare --theme light": "requires --export",
    "pair --export a.svg": "requires the name of an experiment",
}


def run_in_process(command: str) -> str | int | None:
    """Run a command line and return its exit status."""
    try:
        return masterless.main(command.split())
    except SystemExit as end:
        return end.code


@pytest.mark.parametrize("command", INVALID_ARGUMENTS)
def test_invalid_arguments_are_rejected_before_anything_runs(
    command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_in_process(command) == 2
    output = capsys.readouterr()
    assert output.err
    assert not output.out


@pytest.mark.parametrize(("command", "text"), INVALID_ARGUMENTS.items())
def test_wording_of_invalid_arguments(
    command: str, text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    run_in_process(command)
    assert text in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.long
def test_interrupt_stops_the_command_and_its_workers() -> None:
    words = ("--architecture", "masterless", "--for", "30s", "--jobs", "1")
    command = [sys.executable, str(ROOT / "masterless/__main__.py"), "compare", *words]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert process.stdout is not None
    process.stdout.readline()  # After the first table is printed, the next run is in progress.
    children = [e for e in Path("/proc").glob("[0-9]*") if _parent(e) == process.pid]
    process.send_signal(signal.SIGINT)
    _, comparison_text = process.communicate(timeout=30)
    assert process.returncode == 130
    assert "Traceback" not in comparison_text
    assert [each.name for each in children if each.exists()] == []


def _parent(entry: Path) -> int:
    try:
        return int(entry.joinpath("stat").read_text().rpartition(")")[2].split()[1])
    except (OSError, ValueError):
        return 0


@pytest.mark.slow
@pytest.mark.long
def test_lost_write_is_a_violation_only_if_the_architecture_guarantees_durability() -> None:
    found = compare_architectures("pause-master", 2, ("single", "masterless"))
    assert all_safety_violations(found) == []
    hurt = [
        replace(
            row,
            settled_us=None,
            split_terms=(4,),
            single=LinearizabilityResult("no", 1, 2, "stale read", "…"),
            measures=replace(row.measures, unread=3, unexplained_count=1),
        )
        for row in found.rows
    ]
    sentences = all_safety_violations(replace(found, rows=tuple(hurt)))
    assert len(sentences) == 4
    assert all(s.startswith("pause-master") and " 2: masterless " in s for s in sentences)
    assert comparisons_json([replace(found, rows=tuple(hurt))])["fine"] is False


@cache
def split() -> Comparison:
    return compare_architectures("split-2-3", 2, ("single", "masterless"))


@pytest.mark.slow
@pytest.mark.parametrize("width", [80, 118, 200])
def test_table_fits_the_given_width(width: int) -> None:
    found = split()
    lines = comparison_text(found, width)
    assert max(map(len, lines)) <= width
    rows = sum(line.startswith("  masterless ") for line in lines)
    # A narrow table needs more rows for each architecture.
    assert rows == {80: 3, 118: 2, 200: 2}[width]
    assert any("▼" in line and "▲" in line for line in lines)


@pytest.mark.slow
def test_strip_shows_no_success_while_requests_wait_for_a_paused_master() -> None:
    found = compare_architectures("pause-master", 1, ("single",)).rows[0]
    outage = found.measures.longest_outage
    seconds = slice(outage.began // 1_000_000 + 1, outage.ended // 1_000_000)
    assert set(availability_chart(found.outcome_timeline, 18_000_000, 18)[seconds]) != {"▁"}
    assert set(availability_chart(found.service_timeline, 18_000_000, 18)[seconds]) == {"▁"}


@pytest.mark.slow
def test_strip_shows_a_single_failure_among_many_successes() -> None:
    found = compare_architectures("kill-master", 2, ("single",)).rows[0]
    drawn = availability_chart(found.outcome_timeline, 18_000_000, 18)
    assert drawn[0] == drawn[-1] == "▆"
    assert "▁" in drawn


@pytest.mark.slow
@pytest.mark.long
def test_svg_export_has_the_full_verdict_of_each_selected_architecture(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "Slide 3.svg"
    words = ["compare", "--faults", "kill-master", "--architecture", "single", "masterless"]
    assert masterless.main([*words, "--for", "14", "--json", "--export", str(file)]) == 0
    said = capsys.readouterr()
    rows = json.loads(said.out)["schedules"][0]["architectures"]
    assert f"{file}: 1 chart, " in said.err
    written = " ".join(" ".join(ElementTree.parse(file).getroot().itertext()).split())
    assert "the initial master is killed" in written
    for row in rows:
        assert row["verdict"] in written
    assert "failover" not in written


@pytest.mark.slow
@NEEDS_CHROMIUM
@pytest.mark.real
async def test_html_export_fits_a_phone_screen(tmp_path: Path) -> None:
    file = tmp_path / "compared.html"
    found = [
        compare_architectures(name, 2, ("single", "masterless"))
        for name in ("kill-one", "split-2-3")
    ]
    export_comparisons(found, Namespace(export=str(file), theme="light"))
    shown = "document.getElementById('picture')?.textContent"
    async with chromium(tmp_path) as browser:
        page = await browser.open(f"{file.as_uri()}#split-2-3", size=(390, 760), phone=True)
        await page.until("document.querySelectorAll('nav button').length === 2")
        assert "n1 n2 | n3 n4 n5" in await page.evaluate(shown)
        await page.evaluate("document.querySelector('nav button').click()")
        assert "n1 n2 | n3 n4 n5" not in await page.evaluate(shown)
        assert await page.evaluate("document.documentElement.scrollWidth") <= 390
        assert not await page.evaluate("document.getElementById('play').checkVisibility()")
        assert page.errors == []


@pytest.mark.slow
@pytest.mark.long
def test_a_pair_is_exported_with_every_step_claim_and_number(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "pair.svg"
    assert masterless.main(["pair", "two-masters", "--json", "--export", str(file)]) == 0
    [said] = json.loads(capsys.readouterr().out)["pairs"]
    written = " ".join("".join(ElementTree.parse(file).getroot().itertext()).split())
    assert said["dont"] in written
    record = convert(said, ExperimentRecord)
    rows = draw_full_experiment(PAIRS["two-masters"], record, 54).lines()
    drawn = " ".join(" ".join(rows).split())
    for text in (record.dont, record.do, *(step.text for step in record.steps)):
        assert text in drawn
    for claim in record.claims:
        assert claim.text in drawn
    for figure in (*record.wrong, *record.right):
        assert f"{number(figure.value)} {figure.unit}".strip() in drawn
