"""`inspect --plain` and `demo --plain`, which build the same cluster view as the dashboard, but print
lines of text that suit pipes, log files and screen readers.
"""

from __future__ import annotations

import asyncio
import os
import select
import sys
from collections.abc import Callable, Coroutine, Sequence
from contextlib import closing, suppress
from typing import Final

from cluster.errors import ExitStatus
from cluster.facts import Fact
from cluster.lab.cluster import ONE_COPY, replication_factor_for
from cluster.lab.demo import Demo, DemoOptions, StopEvent, listen_for_stop_signals
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import Address
from tui.cli.plain_log import PERIOD_S, PlainLog
from tui.cli.text.layout import format_time
from tui.fold.fold import fold
from tui.keys import PROGRAM
from tui.sources.demo_script import TIMEOUT_S, DemoScript, ScriptTarget
from tui.sources.followed_demo import FollowedDemo, demo_news
from tui.sources.live import FactSink, LiveSource, now_us
from tui.sources.own_clusters import ClusterListing, OwnCluster
from tui.sources.polled import ExternalClusterSource, open_fact_source
from tui.status.state.observed import time_to_display
from tui.view.format import counted
from tui.view.model import ClusterView

INTERRUPTED: Final = 130
FAILURE_EXAMPLE: Final = (
    f"{PROGRAM} demo --plain --inject 2 kill n4 --inject 9 start n4"  # verbatim
)

LinePrinter = Callable[[str], None]


async def print_cluster_events(
    address: str, print_line: LinePrinter, demo: OwnCluster | None = None
) -> ExitStatus:
    """Print a cluster's events until Ctrl-C, for `inspect --plain`. If the address is that of a
    `demo` that the command has found, follow that demo.
    """

    async def print_events_of(source: LiveSource | ExternalClusterSource) -> None:
        source.start()
        try:
            await _print_events(source, [], print_line, stopping)
        finally:
            await source.close()

    def print_news(entry: OwnCluster | None) -> None:
        assert demo is not None
        print_line(f"{format_time(now_us())}  --  {demo_news(demo.command, entry)}")

    async def watch(addresses: list[Address], _sink: FactSink) -> None:
        await print_events_of(LiveSource(addresses, probe_http=True))

    with listen_for_stop_signals() as stopping:
        if demo is None:
            await print_events_of(open_fact_source(address))
        else:
            following = asyncio.create_task(FollowedDemo(demo, watch, print_news).run(_ignore))
            following.add_done_callback(lambda _: stopping.set())
            await stopping.wait()
            if following.done():
                following.result()  # This raises if the output pipe was closed.
            await cancel_and_wait(following)
    return INTERRUPTED if stopping.interrupted else 0


def _ignore(_fact: Fact) -> None:
    """Discard a fact, for a source whose facts are read with `drain`."""


async def run_text_demo(
    options: DemoOptions,
    print_line: LinePrinter,
    duration_s: float | None,
    script: DemoScript | None = None,
) -> ExitStatus:
    """Run the demo and print its events until Ctrl-C or for `duration_s` seconds.

    After a timed run, read back every acknowledged write and return 1 if any is missing. A `script`
    ends the run itself, and keeps its own result. May raise `LabError`.
    """
    source = LiveSource()
    lab_facts: list[Fact] = []
    listing = ClusterListing("demo")
    view = ClusterView()

    def on_view(latest: ClusterView) -> None:
        nonlocal view
        view = latest

    def print_note(text: str) -> None:
        print_line(f"{format_time(now_us())}  --  {text}")

    def on_fact(fact: Fact) -> None:
        source.learn_address_from(fact)
        listing.on_fact(fact)
        lab_facts.append(fact)

    _print_introduction(options, print_note, duration_s, is_scripted=script is not None)
    demo = Demo(options, on_fact)
    target = ScriptTarget(demo, lambda: view, demo.apply_fault, print_note)
    source.start()
    with listen_for_stop_signals() as stopping, closing(listing):
        endless = duration_s is None and script is None
        printing = asyncio.create_task(
            _print_events(
                source, lab_facts, print_line, stopping, stop_on_epipe=endless, on_view=on_view
            )
        )
        starting = asyncio.create_task(demo.start())
        stopped = asyncio.create_task(stopping.wait())
        try:
            first = asyncio.FIRST_COMPLETED
            await asyncio.wait((starting, stopped, printing), return_when=first)
            if starting.done():
                starting.result()
                addresses = (f"{node.name} {node.http_address}" for node in listing.nodes)
                print_note(f"HTTP addresses: {', '.join(addresses)}")
                print_note(f"To check this cluster, run: {PROGRAM} status {listing.first_address}")
                if script is None:
                    await asyncio.wait((stopped, printing), timeout=duration_s, return_when=first)
                else:
                    await _run_until_one_ends(script.run_to_end(target), stopped, printing)
            if printing.done():
                printing.result()  # This raises if the output pipe was closed.
            if stopping.is_set() or script is not None:
                return INTERRUPTED if stopping.interrupted else 0
            await demo.workload.pause()
            audit = await demo.check_lost_writes()
            stopping.set()
            await printing  # The remaining events come first, so that the result is the last line.
            print_note(f"audit: {audit}")
            return 1 if audit.unreadable_keys else 0
        finally:
            stopping.set()
            await demo.stop()
            await source.close()
            await asyncio.gather(printing, starting, stopped, return_exceptions=True)


async def _run_until_one_ends(
    work: Coroutine[object, None, None], *others: asyncio.Task[object]
) -> None:
    """Run `work`, but cancel it if one of the other tasks ends first."""
    running = asyncio.create_task(work)
    try:
        await asyncio.wait((running, *others), return_when=asyncio.FIRST_COMPLETED)
        if running.done():
            running.result()
    finally:
        await cancel_and_wait(running)


def _print_introduction(
    options: DemoOptions, print_note: LinePrinter, duration_s: float | None, *, is_scripted: bool
) -> None:
    kind = options.architecture
    count = counted(options.nodes, "node")
    summary = f"seed {options.seed}, {count}, {options.profile} profile"
    if (options.replicas or replication_factor_for(options.nodes)) == 1:
        summary += f", {ONE_COPY}"
    print_note(summary + (f", {kind}" if kind != "masterless" else ""))
    print_note(_how_to_stop_text(duration_s, is_scripted=is_scripted))
    if not is_scripted:
        print_note(f"The demo injects no faults. To see a recovery, run: {FAILURE_EXAMPLE}")


def _how_to_stop_text(duration_s: float | None, *, is_scripted: bool) -> str:
    interruption = f"press Ctrl-C or run `kill {os.getpid()}`"
    if duration_s is None and is_scripted:
        return (
            f"The demo ends when its last fault has settled, or {TIMEOUT_S} s after that fault. "
            f"To stop it earlier, {interruption}."
        )
    if duration_s is None:
        return f"The demo runs until you {interruption}. Add --for SECONDS to set a time limit."
    return f"The demo runs for {duration_s:g} s. To stop it earlier, {interruption}."


def stdout_is_closed() -> bool:
    """Return whether the reader of standard output has closed the pipe, without writing to it."""
    if not hasattr(select, "poll"):
        return False
    try:
        poll = select.poll()
        poll.register(sys.stdout.fileno(), select.POLLERR)
        return any(event & select.POLLERR for _, event in poll.poll(0))
    except (OSError, ValueError):  # Standard output has no file descriptor.
        return False


async def _print_events(
    source: LiveSource | ExternalClusterSource,
    launcher_facts: list[Fact],
    print_line: LinePrinter,
    stopping: StopEvent,
    *,
    stop_on_epipe: bool = True,
    on_view: Callable[[ClusterView], None] = lambda _view: None,
) -> None:
    """Print new cluster events four times per second, until a stop is requested. If `stop_on_epipe` is
    true, a closed output pipe raises `BrokenPipeError`.
    """
    view = ClusterView()
    plain = PlainLog(print_line)
    while not stopping.is_set():
        with suppress(TimeoutError):
            async with asyncio.timeout(PERIOD_S):
                await stopping.wait()
        if stop_on_epipe and stdout_is_closed():
            raise BrokenPipeError
        batch: Sequence[Fact] = [*launcher_facts, *source.drain()]
        launcher_facts.clear()
        view = fold(view, batch)
        on_view(view)
        plain.print_new_events(view, time_to_display(view, now_us()))
