"""Tests of controlling individual messages from `masterless.Simulation` and from the scripted
actions (cues) of a slide deck.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

import masterless
from talk.deck.model import Act, ClusterSpec, Hold
from talk.slideshow.backends.backend import TalkBackendError
from talk.slideshow.backends.simulated import SimulatedBackend
from tests.talk.deck.writing import fenced, mistake, read

MANUAL = Path(__file__).parents[4] / "docs/reference/writing-decks.md"


def test_exercise_of_the_manual_passes() -> None:
    _, section = MANUAL.read_text("utf-8").split("## Write an exercise")
    (code,) = re.findall(r"(?ms)^```python\n(.*?)^```", section)
    names: dict[str, Any] = {}
    exec(code, names)
    names["test_small_quorums_allow_a_stale_read"]()


def test_dropped_reply_leaves_an_applied_increment_unknown() -> None:
    simulation = masterless.Simulation(3)
    client = simulation.client("n1")
    simulation.drop("n1", "client", "reply")
    with pytest.raises(masterless.OutcomeUnknownError):
        client.increment("likes")
    assert client.get("likes").json() == 1

    with pytest.raises(masterless.ClusterError, match="no message is waiting"):
        simulation.deliver()
    with pytest.raises(masterless.ClusterError, match="no node n9"):
        simulation.hold("n9")
    with pytest.raises(ValueError, match="kind"):
        simulation.drop(kind="letter")


@pytest.mark.slow
async def test_cue_holds_and_delivers_a_message() -> None:
    text = "on key\nhold n1 * heartbeat\nhold\ndeliver * * heartbeat"
    hold, pause, deliver = read(fenced("cue", text)).slides[0].cues[0].steps
    assert isinstance(hold, Act)
    assert isinstance(pause, Hold)
    assert isinstance(deliver, Act)
    backend = SimulatedBackend(1)
    await backend.prepare(ClusterSpec(nodes=3, architecture="failover"), fresh=True, progress=print)
    await backend.perform(hold, print)
    await backend.pass_time(500_000)
    assert (await backend.perform(deliver, print)).message.startswith("You delivered the heartbeat")
    with pytest.raises(TalkBackendError, match="no message is waiting"):
        await backend.perform(deliver, print)
    await backend.stop()


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("drop n1 n2 letter", "unknown kind"),
        ("drop n1 nobody write", "takes a node"),
        ("drop n1 n9 write", "unknown node n9"),
        ("step", "unknown step"),
    ],
)
def test_invalid_cue_is_rejected(line: str, reason: str) -> None:
    assert reason in mistake(fenced("cue", f"on key\n{line}")).sentence
