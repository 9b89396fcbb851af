"""`inspect --plain` and `demo --plain`, which build the same cluster view as the dashboard, but print
lines of text that suit pipes, log files and screen readers.
"""

from __future__ import annotations

import asyncio
import math
import os
import sys
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from cluster.facts.envelope import Fact
from cluster.lab.cluster import ONE_COPY, replication_factor_for
from cluster.lab.demo import Demo, DemoOptions, listen_for_stop_signals
from cluster.lab.ledger import LostWriteReport
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import cluster_state
from cluster.observe.sources.demo import DemoSource
from cluster.observe.sources.followed_demo import FollowedDemo, demo_news
from cluster.observe.sources.history import first_view
from cluster.observe.sources.live import FactSink, LiveSource, now_us, with_access
from cluster.observe.sources.own_clusters import ClusterListing, OwnCluster, with_launcher
from cluster.observe.sources.polled import ExternalClusterSource, open_fact_source
from cluster.observe.state.observed import time_to_display
from cluster.observe.view.model import ClusterView
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.errors import ExitStatus
from cluster.util.glyphs import GlyphSet
from cluster.util.grammar import counted
from cluster.values.fault_actions import FaultRequest, resolve_toggle
from cluster.values.members import Address
from masterless.cli.change_log import ChangeLog
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, EXIT_UNVERIFIED
from masterless.cli.failures import has_reader_left
from masterless.cli.plain_log import PERIOD_S, LogFile, PlainLog, PlainStream, note_line
from masterless.cli.text.present import earlier_incident_lines, opening_lines
from tui.dashboard.demo.fault_script import TIMEOUT_S, DemoScript, ScriptTarget
from tui.keymap import PROGRAM
from tui.terminal import replace_control_chars

if TYPE_CHECKING:
    from masterless.cli.text.tour import TourText

INTERRUPTED: Final = 130
FIRST_REPORTS_S: Final = 10.0
"""Longest wait of `inspect` for the nodes' first reports, in seconds."""
_PICTURE_WIDTH: Final = 100
"""Most columns of a line of a picture, including its time."""
FAILURE_EXAMPLE: Final = f"{PROGRAM} demo --plain --inject 2 kill n4 --inject 9 start n4"

LinePrinter = Callable[[str], None]


class _ViewFeed:
    """Folds the facts of a source into a view, and passes each new view to its listeners."""

    def __init__(self, source: LiveSource | ExternalClusterSource) -> None:
        self._source = source
        self.view = ClusterView()
        self.launcher_facts: list[Fact] = []
        self.listeners: list[Callable[[ClusterView, int], None]] = []

    @property
    def now(self) -> int:
        return time_to_display(self.view, now_us())

    def update(self) -> list[Fact]:
        """Fold the facts that have arrived, and return them."""
        batch = [*self.launcher_facts, *self._source.drain()]
        self.launcher_facts.clear()
        self.view = fold(self.view, batch)
        now = self.now
        for listener in self.listeners:
            listener(self.view, now)
        return batch

    async def run(self, *, stop_on_epipe: bool = True) -> None:
        """Update the view four times per second, and once more when cancelled. If `stop_on_epipe` is
        true, a closed output pipe raises `BrokenPipeError`.
        """
        while not (stop_on_epipe and has_reader_left(sys.stdout)):
            try:
                await asyncio.sleep(PERIOD_S)
            finally:
                self.update()
        raise BrokenPipeError


async def print_cluster_events(
    address: str,
    print_line: LinePrinter,
    demo: OwnCluster | None = None,
    log: LogFile | None = None,
    *,
    duration_s: float | None = None,
    glyphs: GlyphSet = "block",
) -> ExitStatus:
    """Print a cluster's state, and then its events until Ctrl-C or for `duration_s` seconds. If the
    address is that of a `demo` that the command has found, follow that demo.
    """
    opened = asyncio.Event()

    def on_opened() -> None:
        limit = "" if duration_s is None else f"for {duration_s:g} s, or "
        ending = f"{limit}until you {_interruption_text()}"
        _print_note(print_line, f"inspect keeps running, and prints each change {ending}.")
        opened.set()

    inspect = partial(_inspect, print_line=print_line, log=log, glyphs=glyphs, on_opened=on_opened)

    def print_news(entry: OwnCluster | None) -> None:
        assert demo is not None
        _print_note(print_line, demo_news(demo.command, entry))

    async def watch(addresses: list[Address], _sink: FactSink) -> None:
        await inspect(LiveSource(addresses, probe_http=True))

    with listen_for_stop_signals() as stopping:
        if demo is None:
            work = inspect(open_fact_source(address))
        else:
            work = FollowedDemo(demo, watch, print_news).run(_ignore)
        stopped = asyncio.create_task(stopping.wait())
        expired = asyncio.create_task(_wait_for_time_limit(duration_s, opened))
        try:
            await _run_until_one_ends(work, stopped, expired)
        finally:
            await cancel_and_wait(stopped, expired)
    return INTERRUPTED if stopping.interrupted else 0


async def _wait_for_time_limit(duration_s: float | None, opened: asyncio.Event) -> None:
    """Wait for `duration_s` after the opening, so that even a short run prints the cluster."""
    with suppress(TimeoutError):  # A demo that is between two clusters has no opening.
        await asyncio.wait_for(opened.wait(), 2 * FIRST_REPORTS_S)
    await asyncio.sleep(math.inf if duration_s is None else duration_s)


async def _inspect(
    source: LiveSource | ExternalClusterSource,
    *,
    print_line: LinePrinter,
    log: LogFile | None,
    glyphs: GlyphSet,
    on_opened: Callable[[], None],
) -> None:
    """Print the verdict and its advice, the members and the earlier incidents. Then print events
    until cancelled.
    """
    feed, changes = _ViewFeed(source), ChangeLog(print_line, now_us)
    source.start()
    try:
        streamed: list[Fact] = []
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_REPORTS_S):
                while not _has_first_reports(source, feed.view):
                    await asyncio.sleep(PERIOD_S)
                    streamed += feed.update()
        is_forwarded = isinstance(source, LiveSource) and source.is_forwarded
        feed.view = with_access(with_launcher(feed.view), is_forwarded=is_forwarded)
        changes.print_diagnosis(feed.view, feed.now)
        _print_opening(print_line, feed, glyphs)
        if isinstance(source, LiveSource) and feed.view.nodes:
            history = await source.fetch_history()
            view = await first_view(history, streamed + feed.update())
            for line in earlier_incident_lines(view, feed.now):
                _print_note(print_line, line)
        on_opened()
        feed.listeners.append(changes.update)
        if log is not None:
            feed.listeners.append(PlainLog(log.write).print_new_events)
        try:
            await feed.run()
        finally:
            changes.flush()
    finally:
        await source.close()


def _print_opening(print_line: LinePrinter, feed: _ViewFeed, glyphs: GlyphSet) -> None:
    width = _PICTURE_WIDTH - len(note_line(feed.now, ""))
    for line in opening_lines(feed.view, feed.now, glyphs, width):
        _print_note(print_line, line)


def _follow_demo_start(
    feed: _ViewFeed, print_line: LinePrinter, log_line: LinePrinter, glyphs: GlyphSet
) -> None:
    """Print a demo's events from now on, and its members once the cluster has formed."""

    def on_view(view: ClusterView, now: int) -> None:
        if view.load is not None and cluster_state(view, now) == "HEALTHY":
            feed.listeners = [each for each in feed.listeners if each is not on_view]
            _print_opening(print_line, feed, glyphs)

    stream = PlainStream(print_line, log_line, is_starting=True)
    feed.listeners += [stream.print_new_events, on_view]


def _has_first_reports(source: LiveSource | ExternalClusterSource, view: ClusterView) -> bool:
    if isinstance(source, LiveSource):
        return all(each.open or each.refused for each in source.connections())
    return bool(view.nodes or view.adapter_findings)


def _print_note(print_line: LinePrinter, text: str) -> None:
    print_line(note_line(now_us(), replace_control_chars(text.strip())))


def _ignore(_value: object) -> None:
    """Discard a line without a log, or a fact of a source that is read with `drain`."""


async def run_text_demo(
    options: DemoOptions,
    print_line: LinePrinter,
    duration_s: float | None,
    script: DemoScript | None = None,
    *,
    log: LogFile | None = None,
    tour: TourText | None = None,
    glyphs: GlyphSet = "block",
) -> ExitStatus:
    """Run the demo and print its events until Ctrl-C or for `duration_s` seconds.

    After a timed run, read back every acknowledged write and return 1 if any is missing, or 4 if
    some can't be read. A `script` ends the run itself, and keeps its own result. `log` receives the
    lines that `print_line` doesn't, which are all lines during a `tour`. May raise `LabError`.
    """
    source, listing = LiveSource(), ClusterListing("demo")
    feed = _ViewFeed(source)
    log_line = log.write if log else _ignore
    stream_line = print_line if tour is None else log_line
    print_note = partial(_print_note, stream_line)
    _follow_demo_start(feed, stream_line, log_line, glyphs)

    def on_fact(fact: Fact) -> None:
        source.learn_address_from(fact)
        listing.on_fact(fact)
        feed.launcher_facts.append(fact)

    async def run_script(script: DemoScript) -> None:
        target = ScriptTarget(demo, lambda: feed.view, partial(_apply_user_fault, demo), print_note)
        if tour is None:
            await script.run_to_end(target)
        else:
            await _run_tour(tour, script, target, DemoSource(demo, source), feed)

    _print_introduction(options, print_note, duration_s, is_scripted=script is not None)
    if tour is not None:
        tour.print_title(
            options, f"The tour ends automatically. To stop it earlier, {_interruption_text()}."
        )
    demo = Demo(options, on_fact)
    source.start()
    with listen_for_stop_signals() as stopping, closing(listing):
        is_for_reading = tour is not None or (duration_s is None and script is None)
        printing = asyncio.create_task(feed.run(stop_on_epipe=is_for_reading))
        starting = asyncio.create_task(demo.start())
        stopped = asyncio.create_task(stopping.wait())
        try:
            first = asyncio.FIRST_COMPLETED
            await asyncio.wait((starting, stopped, printing), return_when=first)
            if starting.done():
                starting.result()
                _print_addresses(listing, print_note)
                if script is None:
                    await asyncio.wait((stopped, printing), timeout=duration_s, return_when=first)
                else:
                    await _run_until_one_ends(run_script(script), stopped, printing)
            if printing.done():
                printing.result()  # This raises if the output pipe was closed.
            if stopping.is_set() or script is not None:
                return INTERRUPTED if stopping.interrupted else 0
            await demo.workload.pause()
            audit = await demo.check_lost_writes()
            await cancel_and_wait(printing)  # It prints the remaining events before the result.
            print_note(f"audit: {audit}")
            return _audit_exit_status(audit)
        finally:
            await cancel_and_wait(printing, stopped)
            await demo.stop()
            await source.close()
            await asyncio.gather(starting, return_exceptions=True)


def _audit_exit_status(audit: LostWriteReport) -> ExitStatus:
    if audit.missing:
        return EXIT_FAILURE
    return EXIT_UNVERIFIED if audit.unanswered else EXIT_OK


async def _apply_user_fault(demo: Demo, request: FaultRequest) -> str:
    demo.lab.check_fault(request)
    return await demo.apply_fault(request)


async def _run_tour(
    tour: TourText, script: DemoScript, target: ScriptTarget, source: DemoSource, feed: _ViewFeed
) -> None:
    """Run a script while the demo writes its key, as it does in the dashboard."""

    async def apply_fault(request: FaultRequest) -> str:
        feed.update()
        tour.expect_fault(resolve_toggle(request, target.demo.lab.has_fault))
        return await source.apply_fault(request)

    def show_notice(text: str) -> None:
        target.show_notice(text)
        tour.print_notice(text)

    narrated = target._replace(
        apply_fault=apply_fault,
        show_notice=show_notice,
        on_begin=tour.print_cluster,
        on_end=tour.print_end,
    )
    feed.listeners.append(tour.update)
    writing = asyncio.create_task(source.write_repeatedly())
    try:
        await script.run_to_end(narrated)
    finally:
        script.unobserved_stages = tour.unobserved_stages
        await cancel_and_wait(writing)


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
        print_note(
            f"The demo injects no faults. For a tour of a recovery, run: {PROGRAM} demo --tour"
        )
        print_note(f"To inject your own faults, run: {FAILURE_EXAMPLE}")


def _print_addresses(listing: ClusterListing, print_note: LinePrinter) -> None:
    addresses = (f"{node.name} {node.http_address}" for node in listing.nodes)
    print_note(f"HTTP addresses: {', '.join(addresses)}")
    print_note(f"To check this cluster, run: {PROGRAM} status {listing.first_address}")


def _interruption_text() -> str:
    return f"press Ctrl-C or run `kill {os.getpid()}`"


def _how_to_stop_text(duration_s: float | None, *, is_scripted: bool) -> str:
    interruption = _interruption_text()
    if duration_s is None and is_scripted:
        return (
            f"The demo ends when its last fault has settled, or {TIMEOUT_S} s after that fault. "
            f"To stop it earlier, {interruption}."
        )
    if duration_s is None:
        return f"The demo runs until you {interruption}. Add --for SECONDS to set a time limit."
    return f"The demo runs for {duration_s:g} s. To stop it earlier, {interruption}."
