"""Builds the scenes of external systems and of `mix` for `tests.docs.screenshots`.

Cassandra and CouchDB are the tests' mock servers, which return the recorded replies of real nodes.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

import pytest
from msgspec.structs import replace

from cluster.observe.recording.history import HistoryLog, read_history
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.rec_format import TimelineStatus
from cluster.observe.recording.trouble_rows import trouble_list
from cluster.observe.state.system import first_poll_at
from tests.docs.printed_commands import DOCS, shell_commands
from tests.masterless.adapters.cassandra.recorded import Recorded
from tests.masterless.adapters.couchdb.fake import C4, PASSWORD, fake_cluster
from tests.masterless.adapters.couchdb.inspector import alarms, inspecting
from tests.masterless.adapters.scenario import Observation
from tui.scene import Scene

ROOT: Final = Path(__file__).parents[2]
MIX_PAGE: Final = "addons/mix.md"


def mix_check_command() -> list[str]:
    """Return the arguments of the guide's command that injects its faults without a keyboard."""
    commands = shell_commands((DOCS / MIX_PAGE).read_text("utf-8"))
    return next(command for command in commands if "--inject" in command)


def final_scene(path: Path) -> Scene:
    """Return the dashboard's state at the end of a recording of Elixir nodes."""
    with Recording(path) as recording:
        begin, end, marks = recording.begin_us, recording.end_us, tuple(recording.marks)
        line = TimelineStatus(begin, end, live=True, following=True, marks=marks)
        return Scene(recording.view_at(end), end, source="shop", timeline=line)


def final_inspected_scene(path: Path) -> Scene:
    """Return the same state with the history that `inspect` keeps."""
    with Recording(path) as recording:
        return replace(final_scene(path), trouble=trouble_list(read_history(recording)))


def mix_scene() -> Scene:
    """Split and heal three real nodes of an application that loses writes in that case."""
    print("Running `mix --check`, which is expected to report lost writes", flush=True)
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "shop.rec")
        command = [
            sys.executable,
            "masterless/__main__.py",
            *mix_check_command(),
            "--record",
            str(path),
        ]
        # The failed check keeps its logs in TMPDIR.
        environment = {**os.environ, "TMPDIR": directory}
        subprocess.run(command, cwd=ROOT, env=environment, check=False)
        return final_scene(path)


def _mock_scene(seen: Observation) -> Scene:
    """Return a scene whose own label says that its servers aren't live."""
    log, now = HistoryLog(first_poll_at(seen.view)), seen.poll.at
    log.add((), seen.view, now)
    log.check(seen.view, now)
    scene = Scene(seen.view, now, source="mock servers", simulated_nodes=True)
    trouble = trouble_list(log.history(now))
    return replace(scene, trouble=replace(trouble, complete_since=first_poll_at(seen.view)))


async def cassandra_scene() -> Scene:
    with pytest.MonkeyPatch.context() as patch:
        cluster = Recorded(patch, "two-down")
        try:
            seen = await cluster.look(seconds=30)
        finally:
            await cluster.close()
    return _mock_scene(seen)


async def couchdb_scene() -> Scene:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("COUCHDB_PASSWORD", PASSWORD)
        async with fake_cluster() as cluster, inspecting(cluster.address(), 0.5) as inspector:
            await inspector.settled()
            await cluster.kill(C4)
            await inspector.until(alarms)
            seen = await inspector.settled()
    return _mock_scene(seen)
