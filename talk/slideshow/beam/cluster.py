"""A common interface to real and recorded BEAM nodes.

If Elixir isn't installed, or the talk is checked in virtual time, a recorded run is replayed
instead and labeled as such.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable
from functools import partial
from operator import itemgetter
from pathlib import Path
from textwrap import shorten
from time import monotonic, time_ns
from typing import Final, TypeVar

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.runtime.tasks import cancel_and_wait
from cluster.sim.stepping.gate import ActionSummary
from cluster.util.input_limits import MIB, read_file
from talk.deck.limits import replace_control_chars
from talk.pictures.beam import NO_DATA_STATES, BeamStatus
from talk.slideshow.backends.backend import SUSPENSION_MIN_US
from talk.slideshow.beam.processes import (
    ENDED,
    PROJECT,
    BeamAdapter,
    BeamAdapterLoader,
    BeamNodes,
    is_elixir_installed,
)
from talk.slideshow.beam.reader import BeamOutputParser
from talk.slideshow.beam.watch import BeamWatch
from tui.dashboard.feed import FactFeed, live_time_us

TAPE_BYTES_MAX: Final = 16 * MIB
"""Maximum size of the file with a talk's recorded BEAM output, in bytes."""
RECORDED: Final = PROJECT / "recorded.txt"
RECORDED_FINAL: Final = PROJECT / "recorded_final.txt"
UP_WITHIN_S: Final = 60.0
"""Timeout for compiling the Elixir code and starting the nodes, in seconds. This timeout and
`DONE_WITHIN_S` are extended on a slow machine.
"""
DONE_WITHIN_S: Final = 60.0
FOLLOWS_US: Final = 500_000
"""Virtual time to advance after an action so that its effects arrive, in microseconds."""
NOTICED_US: Final = 30_000_000
"""Timeout for peers to detect a killed node, in microseconds. Detection normally takes
milliseconds.
"""
PLAYBACK_POLL_S: Final = 0.01
REASON_CHARS_MAX: Final = 200
"""Maximum length of the reason for a failed start, which can include a node's output."""
_Result = TypeVar("_Result")


class BeamError(Exception):
    """A command on the BEAM nodes failed."""


TimedLine = tuple[int, str]
"""An output line with its time, as (microseconds since the command, line)."""


class BeamRecording:
    """A recording of a session with the Erlang (BEAM) nodes. It stores the output of every command
    that was run. A file can have several runs, each after a line that starts with `#`. Playback stays
    in one run until a command occurs only in another.
    """

    def __init__(self, text: str) -> None:
        self.made = ""
        """The date of the recording and the Elixir and Erlang versions."""
        self._outputs: dict[str, list[list[TimedLine]]] = {}
        self._runs = [self._outputs]
        part = self._outputs.setdefault("", [[]])[0]
        for line in text.splitlines():
            if line.startswith("#"):
                if part:
                    part = []
                    self._runs.append({"": [part]})
                self.made = self.made or line.strip("# ")
            elif line.startswith("> "):
                part = []
                self._runs[-1].setdefault(line[2:], []).append(part)
            elif line:
                at, _, output = line.partition(" ")
                part.append((int(at), output))

    def has_command(self, command: str) -> bool:
        return any(command in run for run in self._runs)

    def output_of(self, command: str, occurrence: int) -> list[TimedLine]:
        """Return the recorded output of a command.

        A command can occur several times in the recording, and `occurrence` selects the occurrence,
        counted from 0. If there are too few occurrences, the last one is used. Raise `BeamError` if
        the command wasn't recorded.
        """
        if not command or command not in self._outputs:
            self._outputs = next((run for run in self._runs if command in run), self._outputs)
        times = self._outputs.get(command)
        if not times:
            raise BeamError(f"the recorded run lacks “{command}”, which needs real BEAM nodes")
        return times[min(occurrence, len(times) - 1)]


class BeamCluster:
    """A cluster of Erlang (BEAM) nodes that either run for real or are replayed from a
    recording.

    Real nodes run if `load_adapter` is given and Elixir is installed. With `real_time`, the cluster uses
    wall-clock time. Otherwise, its clock advances only in `advance_clock`. With `final`, five nodes run
    the talk's final design. Otherwise, three nodes run its earlier designs. With `is_watched`, real
    nodes are also polled for a dashboard, from their first command on.
    """

    def __init__(
        self,
        *,
        load_adapter: BeamAdapterLoader | None,
        real_time: bool = True,
        recording_path: Path = RECORDED,
        final: bool = False,
        decodes_messages: bool = True,
        is_watched: bool = False,
    ) -> None:
        self.final = final
        self._is_watched = is_watched
        self._decodes_messages = decodes_messages
        self._load_adapter = load_adapter
        self.live = load_adapter is not None and is_elixir_installed()
        self.start_error = ""
        """The reason why the real nodes did not start, until they are tried again."""
        self.view = ClusterView()
        self.error_message = ""
        """The reason why the nodes are unavailable or the recording is used instead."""
        self._paced = real_time
        self._recording_path = recording_path
        self._recording: BeamRecording | None = None
        self._invocation_counts: dict[str, int] = {}
        self._now = 0
        self._skipped_us = 0
        """Time by which playback is ahead of the wall clock."""
        self._command_ends_at = 0
        self._reader = BeamOutputParser()
        self._nodes: BeamNodes | None = None
        self._watch: BeamWatch | None = None
        self._inbox: deque[TimedLine] = deque()
        """Unprocessed output lines with their timestamps. Lines from a recording can be in the
        future.
        """
        self._facts: list[Fact] = []
        self._exited = False
        """Whether the controller process has exited."""
        self._up: asyncio.Event = asyncio.Event()
        self._response: asyncio.Future[str] | None = None
        self._command_lock = asyncio.Lock()
        self._starting: asyncio.Task[None] | None = None
        self._modified = False
        self.is_awaited = False
        """Whether a caller is waiting for the nodes to start."""
        self.stretch = 1.0
        """The measured slowdown factor of this machine, at least 1."""

    @property
    def now(self) -> TimeUs:
        return time_ns() // 1_000 + self._skipped_us if self._paced else self._now

    def skip_time(self, duration_us: int) -> None:
        """Move real-time playback forward. This has no effect on real nodes."""
        if not self.live:
            self._skipped_us += duration_us

    @property
    def is_replaying_command(self) -> bool:
        """Whether a command is waiting for its recorded duration to pass."""
        return self.now < self._command_ends_at

    def advance_clock(self, duration_us: int) -> None:
        """Advance the virtual clock. This has no effect when wall-clock time is used."""
        self._now += duration_us

    @property
    def status(self) -> BeamStatus:
        recorded = self._recording.made if self._recording is not None else ""
        return replace(self._reader.result, recorded=recorded, error=self.error_message)

    @property
    def replay_reason(self) -> str:
        """The reason why the recording replaces real nodes, or an empty string if it doesn't."""
        if self.live:
            return ""
        if self.start_error:
            return f"N retries the BEAM nodes, which did not start: {self.start_error}"
        if self._load_adapter is not None:
            return "The BEAM nodes need Elixir, which is not installed."
        return "A talk that plays a rehearsal starts no BEAM nodes."

    @property
    def last_command_status(self) -> str:
        return self._reader.last

    @property
    def has_dashboard(self) -> bool:
        return self.live and self._is_watched

    def await_nodes(self) -> BeamWatch | None:
        """Start the nodes if necessary. Once they run, poll them and return their watch."""
        self.start_in_background()
        self.is_awaited = True
        assert self._starting is not None
        if self._watch is None or not self._starting.done():
            return None
        self._watch.start_polling()
        return self._watch

    def start_in_background(self) -> None:
        """Start the nodes in the background, unless they have already been started."""
        if self._starting is None:
            self.is_awaited = False
            self._starting = asyncio.create_task(self._start())

    async def _start(self) -> None:
        self._reader, self.view, self._modified = BeamOutputParser(), ClusterView(), False
        self._invocation_counts.clear()
        self._inbox.clear()
        self._up.clear()
        self._exited = False
        if self.live:
            assert self._load_adapter is not None
            self._nodes = self._create_nodes(self._load_adapter())
            try:
                await self._nodes.start()
                await self._await_with_timeout(UP_WITHIN_S, self._up.wait(), is_prefetch=True)
                error_text = self._nodes.exit_reason if self._exited else ""
            except OSError as error:  # This includes TimeoutError.
                error_text = str(error) or f"timed out after {UP_WITHIN_S * self.stretch:.0f} s"
            if error_text:
                await self._fall_back_to_recording(error_text)
        else:
            self._start_replay()

    def _create_nodes(self, adapter: BeamAdapter) -> BeamNodes:
        create = partial(
            BeamNodes,
            self._on_output,
            adapter,
            final_design=self.final,
            decodes_messages=self._decodes_messages,
        )
        if not self._is_watched:
            return create()
        feed = FactFeed(live_time_us, None, None)
        self._watch = BeamWatch(create(on_fact=feed.facts.append), feed)
        return self._watch.nodes

    async def _await_with_timeout(
        self, seconds: float, awaitable: Awaitable[_Result], *, is_prefetch: bool = False
    ) -> _Result:
        """Wait for a result, and raise `TimeoutError` after `seconds`. The timeout is longer on a
        slow machine.

        Set `is_prefetch` for work that starts before it is needed. Time then counts toward the timeout
        only while a slide is waiting for the nodes.
        """
        waiting, spent = asyncio.ensure_future(awaitable), 0.0
        try:
            while spent < seconds * self.stretch:
                before = monotonic()
                await asyncio.wait([waiting], timeout=1)
                if waiting.done():
                    return waiting.result()
                if self.is_awaited or not is_prefetch:
                    spent += min(monotonic() - before, SUSPENSION_MIN_US / 1e6)
            raise TimeoutError
        finally:
            waiting.cancel()

    async def _fall_back_to_recording(self, reason: str) -> None:
        """Stop the real nodes and continue with the recorded run."""
        self.start_error = shorten(replace_control_chars(reason), REASON_CHARS_MAX)
        self.live, self.error_message = False, "the BEAM nodes did not start"
        await self._stop_nodes()
        self._start_replay()

    async def retry_real_nodes(self) -> None:
        """Leave the recording after a failed start, and start real nodes in the background."""
        await self.stop()
        self.live = True
        self.start_error = self.error_message = ""
        self._recording = None
        self._command_ends_at = 0
        self.start_in_background()

    def _start_replay(self) -> None:
        try:
            self._queue_recorded_output("", self.now)
        except BeamError as error:
            self.error_message = str(error)
            self._reader.result = BeamStatus("absent")

    def read_recording(self) -> BeamRecording:
        """Read the recorded run that replaces these nodes. Raise `BeamError` if it's unreadable."""
        try:
            return BeamRecording(read_file(self._recording_path, TAPE_BYTES_MAX).decode())
        except (OSError, ValueError) as error:
            raise BeamError(f"{self._recording_path.name}: {error}") from None

    def _queue_recorded_output(self, command: str, sent_at: TimeUs) -> list[TimedLine]:
        """Queue the recorded output of a command, and return it. Raise `BeamError` if it's
        unavailable. Each line follows `sent_at` by exactly its recorded delay.
        """
        if self._recording is None:
            self._recording = self.read_recording()
        time = self._invocation_counts.get(command, 0)
        self._invocation_counts[command] = time + 1
        lines = self._recording.output_of(command, time)
        if not command:  # The start-up output must precede the output of the first command.
            lines = [(0, line) for _, line in lines]
        # The players' totals of an earlier command would make the counters run backwards.
        pending = (each for each in self._inbox if not each[1].startswith(("load ", "writes ")))
        replayed = ((sent_at + delay_us, line) for delay_us, line in lines)
        self._inbox = deque(sorted((*pending, *replayed), key=itemgetter(0)))
        return lines

    def _on_output(self, line: str) -> None:
        """Queue a line of output from the real nodes."""
        self._inbox.append((self.now, line))
        if self._watch is not None:
            self._watch.rooms.on_line(line)
        self._exited |= line == ENDED
        if line.startswith("up ") or self._exited:
            self._up.set()
        done = line.startswith(("did ", "cannot ")) or line == ENDED
        if done and self._response is not None and not self._response.done():
            self._response.set_result(line)

    def take_new_facts(self) -> list[Fact]:
        """Return the facts since the last call. They have already been applied to `view`."""
        self._process_pending_output()
        facts, self._facts = self._facts, []
        return facts

    def _process_pending_output(self) -> None:
        now = self.now
        facts: list[Fact] = []
        while self._inbox and self._inbox[0][0] <= now:
            at, line = self._inbox.popleft()
            facts += self._reader.on_line(line, at)
        if self._reader.result.state not in NO_DATA_STATES:
            facts += self._reader.poll(now)
        self._apply_facts(facts)

    def _apply_facts(self, facts: list[Fact]) -> None:
        if facts:
            self.view = fold(self.view, facts)
            self._facts += facts

    async def run_command(
        self, argv: tuple[str, ...], *, is_prefetch: bool = False
    ) -> ActionSummary:
        """Wait for the nodes to start, and then run a command. Raise `BeamError` on failure.

        With `is_prefetch`, the start doesn't time out until `is_awaited` is set.
        """
        self.start_in_background()
        assert self._starting is not None
        self.is_awaited |= not is_prefetch
        await asyncio.shield(self._starting)
        if self._watch is not None:
            self._watch.start_polling()
        async with self._command_lock:
            self._modified = True
            command = " ".join(argv)
            self._process_pending_output()  # Process earlier output before the command takes effect.
            sent_at = self.now
            self._apply_facts(self._reader.on_command(argv, sent_at))
            if self._nodes is None:
                await self._wait_recorded_duration(self._queue_recorded_output(command, sent_at))
                return f"{command}, as recorded"
            response = (
                ENDED if self._exited else await self._send_and_await_reply(self._nodes, argv)
            )
            if response == ENDED:
                raise BeamError("the BEAM nodes have exited; press N to restart them")
            if not response.startswith("did "):
                raise BeamError(f"the BEAM nodes {response}")
            return command

    async def _send_and_await_reply(self, nodes: BeamNodes, command: tuple[str, ...]) -> str:
        """Send a command and return the controller's response. Raise `BeamError` on timeout."""
        self._response = asyncio.get_running_loop().create_future()
        nodes.send_command(command)
        try:
            return await self._await_with_timeout(DONE_WITHIN_S, self._response)
        except TimeoutError:
            raise BeamError(f"the BEAM command “{' '.join(command)}” timed out") from None

    async def _wait_recorded_duration(self, lines: list[TimedLine]) -> None:
        """Wait as long as a command took when it was recorded.

        With a virtual clock, advance the clock by that duration instead of sleeping.
        """
        done = next((at for at, line in lines if line.startswith(("did ", "cannot "))), 0)
        if self._paced:
            self._command_ends_at = self.now + done
            while self.is_replaying_command:  # noqa: ASYNC110
                await asyncio.sleep(PLAYBACK_POLL_S)
        else:
            self._now += done + FOLLOWS_US

    async def wait_for_failure_detection(self) -> None:
        """Wait until all other nodes have detected that the killed node is down.

        With a virtual clock, return immediately.
        """
        end = self.now + NOTICED_US
        while self._paced and self.now < end:
            self._process_pending_output()
            if self.status.kill is not None and self.status.kill.known:
                return
            await asyncio.sleep(0.01)

    async def reset_nodes(self) -> None:
        """Reset the nodes to their initial state. Raise `BeamError` on failure."""
        needs_new_nodes = self.final or self._reader.has_faults or self._nodes is None
        if self._exited or (self._modified and needs_new_nodes):
            await self.stop()
        elif self._modified:
            await self.run_command(("begin",))
        self.start_in_background()
        self._modified = False

    async def stop(self) -> None:
        starting, self._starting = self._starting, None
        await cancel_and_wait(starting)
        await self._stop_nodes()

    async def _stop_nodes(self) -> None:
        watch, self._watch = self._watch, None
        if watch is not None:
            await watch.stop()
        nodes, self._nodes = self._nodes, None
        if nodes is not None:
            await nodes.stop()
