"""Records the run of real BEAM nodes that the talk replays when it can't start them.

python -m tests.talk.record_beam_nodes > talk/elixir/recorded.txt
python -m tests.talk.record_beam_nodes final > talk/elixir/recorded_final.txt
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from datetime import date
from time import time_ns
from typing import Final

from masterless import load_beam_adapter
from talk.slideshow.beam.processes import BeamNodes, is_elixir_installed

RECORDED_COMMANDS: Final = (
    (1.5, "crash room-7"),
    (1.5, "crash room-11"),
    (6.0, "crash room-12"),
    (1.0, "crash room-3"),
    (1.0, "crash room-3"),
    (1.0, "crash room-3"),
    (2.0, "crash room-3"),
    (1.0, "rooms Box"),
    (0.5, "crash room-3"),
    (0.5, "crash room-3"),
    (0.5, "crash room-3"),
    (3.0, "crash room-3"),
    (1.0, "begin"),
    (1.0, "duplicate"),
    (2.0, "resolve"),
    (1.0, "begin"),
    (1.0, "partition n1"),
    (3.0, "heal"),
    (1.0, "rooms PoliteRoom"),
    (1.0, "partition n1"),
    (3.0, "heal"),
    (1.0, "begin"),
    (10.0, "defaults"),
    (4.0, "break n2"),
    (10.0, "begin"),
    (1.0, "link"),
    (1.5, "kill n3"),
    (90.0, "pause n2"),
)
"""The commands to record, as (seconds to keep recording once it is done, command)."""
FINAL_COMMANDS: Final = (
    (30.0, "final"),
    (10.0, "kill n3"),
    (0.5, "restart n3"),
    (30.0, "split {side}"),
    (3.0, "mend"),
    (30.0, "audit"),
    (1.0, "audit"),
)
SPLIT_SIDES: Final = ("n4,n5", "n1,n2")
"""The small sides that a deck can split off without Elixir. Each has its own recorded run."""
IDLE_COMMANDS: Final = ((1.0, "idle"), (1.0, "kill n3"), (1.0, "restart n3"))
MERGE_COMMANDS: Final = ((1.0, "diverge"), (2.0, "merge"))


async def record_final_design() -> None:
    """Record one run with players for each split, one without players, and the merge of one room."""
    for side in SPLIT_SIDES:
        commands = [(seconds, text.format(side=side)) for seconds, text in FINAL_COMMANDS]
        await record_erlang_session(commands, final_design=True, decodes_messages=False)
    await record_erlang_session(IDLE_COMMANDS, final_design=True, decodes_messages=False)
    await record_erlang_session(MERGE_COMMANDS, final_design=True)


async def record_erlang_session(
    commands: Sequence[tuple[float, str]] = RECORDED_COMMANDS,
    *,
    final_design: bool = False,
    decodes_messages: bool = True,
) -> None:
    """Run the commands on real nodes, and print their output in the `BeamRecording` format."""
    began = time_ns()

    def on_output_line(line: str) -> None:
        nonlocal began
        if line.startswith("up "):
            _, release, elixir, _ = line.split()
            began = time_ns()
            print(f"# {date.today():%d %b %Y}, Elixir {elixir} on Erlang/OTP {release}")  # noqa: DTZ011
            up.set()
        if line.startswith(("did ", "cannot ")):
            done.set()
        if up.is_set():
            print((time_ns() - began) // 1_000, line, flush=True)

    up, done = asyncio.Event(), asyncio.Event()
    nodes = BeamNodes(
        on_output_line,
        load_beam_adapter(),
        final_design=final_design,
        decodes_messages=decodes_messages,
    )
    try:
        await nodes.start()
        await up.wait()
        await asyncio.sleep(1)
        for seconds, command in commands:
            print(f"> {command}", flush=True)
            began = time_ns()
            done.clear()
            nodes.send_command(command.split())
            await done.wait()
            await asyncio.sleep(seconds)
    finally:
        await nodes.stop()


if __name__ == "__main__":
    if not is_elixir_installed():
        sys.exit("recording requires Elixir (mix) and Erlang")
    if sys.argv[1:] == ["final"]:
        asyncio.run(record_final_design())
    else:
        asyncio.run(record_erlang_session())
