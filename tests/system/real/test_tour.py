"""Tests of the tour and of a piped `inspect`, on real nodes."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from itertools import takewhile
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py")]
STAGES = "Silent,Suspect,Dead,Keep hints,Rejoin,Hinted handoff,Anti-entropy,Converged"


def start(tmp_path: Path, *arguments: str) -> subprocess.Popen[str]:
    environment = {**os.environ, "XDG_STATE_HOME": str(tmp_path), "PYTHONIOENCODING": "utf-8"}
    pipe = subprocess.PIPE
    return subprocess.Popen(
        [*COMMAND, *arguments], stdout=pipe, stderr=pipe, encoding="utf-8", env=environment
    )


def read_until(process: subprocess.Popen[str], text: str) -> str:
    assert process.stdout is not None
    return "".join(takewhile(lambda line: text not in line, process.stdout))


def test_tour_stops_when_its_pipe_closes(tmp_path: Path) -> None:
    log = tmp_path / "log"
    with start(tmp_path, "demo", "--tour", "--log", str(log)) as tour:
        assert tour.stdout is not None
        read_until(tour, "## The cluster")
        tour.stdout.close()
        assert (tour.communicate()[1], tour.returncode) == ("", 0)
    assert "Audit" not in log.read_text("utf-8")
    assert not list(tmp_path.glob("masterless/clusters/*"))


@pytest.mark.smoke
def test_tour_shows_a_whole_recovery(tmp_path: Path) -> None:
    log = tmp_path / "log"
    with start(tmp_path, "demo", "--tour", "--log", str(log)) as tour:
        assert tour.stdout is not None
        text = read_until(tour, "## Result")
        assert tour.poll() is None
        result = tour.stdout.read()
        assert (tour.communicate()[1], tour.returncode) == ("", 0)
    stages = STAGES.split(",")
    outline = re.findall(r"^(?:## (?:Stage \d+: )?|> )([\w -]+\w)", text, re.MULTILINE)
    assert outline == [
        "The cluster",
        "One write",
        "kill n4",
        *stages[:4],
        "start n4",
        *stages[4:],
    ], text
    assert text.count("all alive") == 5
    assert text.count("owns") == 8 * 3
    assert re.findall(r"(n\d) .*owns◆", text) == ["n1", "n3", "n4"]
    assert re.search(r"put .*quorum: 2 of 3.*> kill", text, re.DOTALL), text
    assert re.search(r"n4 missed (\w+),.*outdated.*Hinted handoff.*─ hint \1 ─", text, re.DOTALL), (
        text
    )
    assert text.count("is called hinted handoff") == 1
    assert re.findall(r"^  (\w.*?) +\+\d", result, re.MULTILINE) == stages
    assert "witness" not in result
    assert re.search(r"Audit: all [1-9]\d* .* readable\.\n$", result)
    lines = (text + result).splitlines()
    assert len(lines) <= 135  # A stage has more rows if its news spread by gossip.
    assert max(map(len, lines)) <= 100
    assert "declared n4 dead" in log.read_text()


def test_piped_inspect_starts_with_the_present_and_stops_silently(tmp_path: Path) -> None:
    faults = "--inject", "0 kill n3", "--inject", "3 start n3"
    with start(tmp_path, "demo", "--nodes", "3", "--for", "90", *faults) as demo:
        try:
            read_until(demo, "n3 was restarted")
            read_until(demo, "Healthy")
            with start(tmp_path, "inspect") as inspect:
                lines = read_until(inspect, "keeps running").splitlines()
                inspect.send_signal(signal.SIGINT)
                _address, *warnings = inspect.communicate()[1].splitlines()
        finally:
            demo.terminate()
    verdict, _heading, *rows, incident = (line.partition("  --  ")[2] for line in lines)
    assert verdict.startswith("Healthy")
    assert rows[:3] == [f"n{number}    alive  64 of 64" for number in (1, 2, 3)]
    bars = [row.split()[0] for row in rows[3:] if "█" * 64 in row]
    assert {"n1", "n2", "n3"} <= set(bars)
    assert re.match("Earlier incident .* n3 went down and restarted", incident)
    errors = [line for line in warnings if not line.endswith("still waiting")]  # As under load.
    assert (errors, inspect.returncode) == ([], 130)
