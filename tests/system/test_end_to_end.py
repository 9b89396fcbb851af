"""One run each of the demo, `inspect` and the talk, on real nodes. Keep these tests quick."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.timeout(180)]

PROGRAM = (sys.executable, str(Path(__file__).parents[2] / "masterless/__main__.py"))


@contextmanager
def running(*arguments: str) -> Generator[subprocess.Popen[str]]:
    with subprocess.Popen(
        [*PROGRAM, *arguments], stdout=subprocess.PIPE, encoding="utf-8"
    ) as process:
        try:
            yield process
        finally:
            process.terminate()
            process.communicate()


def prints(process: subprocess.Popen[str], text: str) -> bool:
    return any(text in line for line in process.stdout)


def test_inspect_finds_the_running_demo() -> None:
    with running("demo", "--plain", "--nodes", "3") as demo:
        assert prints(demo, "Healthy: 3 nodes")
        with running("inspect", "--plain") as inspect:
            assert prints(inspect, "n3    alive")


def test_claims_of_the_first_demonstration_hold() -> None:
    arguments = ("talk", "--check", "--real", "--slide", "2", "--json")
    ran = subprocess.run([*PROGRAM, *arguments], check=True, stdout=subprocess.PIPE)
    result = json.loads(ran.stdout)
    assert result["held"] == result["claims"] > 0
