"""Measures the site in Chromium, over loopback.

    python -m tests.bench.site DIR [--rounds 3] [--only start,speed,caption,memory] [--minutes 40]

DIR is a folder that `masterless site` built. Prints one JSON line per figure.

- `start`: The bytes that the page requests until its first live frame, after gzip, and the time to
  that frame divided by the time to start unmodified Pyodide in a worker. Each load has a new browser.
- `speed`: The simulated seconds per second that five nodes reach after a kill, at `:speed 100`.
- `caption`: The CPU time of all the browser's processes while a caption waits, divided by their CPU
  time on the running front page.
- `memory`: Python's allocated memory, while the simulation runs for `--minutes` simulated minutes
  as fast as it can. The last quarter of the run must add at most 2%. The simulation gets long turns,
  because it would hardly advance between the frames on a busy machine.
"""

from __future__ import annotations

import argparse
import asyncio
import gzip
import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from time import monotonic
from typing import Any

from masterless.site.output import write_site
from masterless.site.vendor import fetch_package, read_pinned_packages
from tests.bench.figures import figure
from tests.masterless.site.hosting import LIVE, click, run_command, serve, wait_for
from tests.masterless.site.phone import enabled_button
from tests.support.chromium import Browser, Page, chromium

ANIMATIONS_S = 10
"""Seconds after which the dots on the arrows of a picture have stopped."""
ALLOCATED_MB = """(() => {
    pyodide.runPython("import gc; gc.collect()");
    const module = pyodide._module, info = module._malloc(40);
    module._mallinfo(info);
    const bytes = module.HEAPU32[info / 4 + 7]; // The field uordblks.
    module._free(info);
    return bytes / 1e6;
})()"""
BARE = {
    "index.html": b"""<body><script>new Worker("bare.js", {type: "module"}).onmessage = () => {
        performance.mark("live"); document.body.dataset.state = "live"; };</script>""",
    "bare.js": b'import {loadPyodide} from "./pyodide.mjs"; await loadPyodide(); postMessage(0);',
}
LONG_TURNS = """pyodide.runPython(`
from tui.dashboard import pacing
from cluster.observe.sources import simulated
assert pacing.FOLD_US and simulated.WITHIN_US
pacing.FOLD_US = simulated.WITHIN_US = 3_000_000`)"""


@asynccontextmanager
async def visit(
    site: Path, served: list[Path], fragment: str = ""
) -> AsyncGenerator[tuple[Browser, Page]]:
    with TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        async with serve(site, served) as url, chromium(Path(profile)) as browser:
            page = await browser.open(url + fragment)
            await wait_for(page, LIVE)
            # A worker answers DevTools only after its page has attached to it.
            await page.send(
                "Target.setAutoAttach", autoAttach=True, waitForDebuggerOnStart=False, flatten=True
            )
            yield browser, page


async def evaluate_in_worker(browser: Browser, expression: str) -> Any:
    """Evaluate JavaScript in the only web worker that runs the dashboard."""
    targets = (await browser.send("Target.getTargets"))["targetInfos"]
    (worker,) = (each for each in targets if each["type"] == "worker")
    options = {"targetId": worker["targetId"], "flatten": True}
    session = (await browser.send("Target.attachToTarget", options))["sessionId"]
    result = await browser.send("Runtime.evaluate", {"expression": expression}, session)
    await browser.send("Target.detachFromTarget", {"sessionId": session})
    assert "exceptionDetails" not in result, result
    return result["result"].get("value")


async def simulated_seconds(browser: Browser) -> float:
    return await evaluate_in_worker(browser, "Number(site.app.source.now) / 1e6")


async def start_s(site: Path, served: list[Path]) -> float:
    async with visit(site, served) as (_, page):
        return await page.evaluate("performance.getEntriesByName('live')[0].startTime / 1000")


async def measure_start(site: Path, rounds: int) -> bool:
    ours, bare, served = list[float](), list[float](), list[Path]()
    with TemporaryDirectory() as directory:
        pyodide = next(pin for pin in read_pinned_packages() if pin.name == "pyodide")
        write_site(Path(directory), fetch_package(pyodide, print) | BARE)
        for _ in range(rounds):
            bare.append(await start_s(Path(directory), []))
            ours.append(await start_s(site, served))
    size = sum(len(gzip.compress(path.read_bytes(), 6)) for path in set(served)) / 1e6
    figure("first live frame", ours, "s")
    figure("start of bare Pyodide", bare, "s")
    ratios = [a / b for a, b in zip(ours, bare, strict=True)]
    is_quick = figure("first live frame / bare Pyodide", ratios, "ratio", budget=1.4, worst=False)
    return figure("transferred until the first live frame", [size], "MB", budget=10) and is_quick


async def measure_speed(site: Path, rounds: int) -> bool:
    speeds: list[float] = []
    async with visit(site, [], "#tab=overview") as (browser, page):
        await run_command(page, "speed 100")
        for _ in range(rounds):
            await click(page, "#dock [data-button=kill]")
            began, before = monotonic(), await simulated_seconds(browser)
            await asyncio.sleep(3)
            speeds.append((await simulated_seconds(browser) - before) / (monotonic() - began))
            await run_command(page, "undo")
            await asyncio.sleep(2)
    figure("speed of five nodes during a failure", speeds, "times real time")
    return min(speeds) >= 2


async def share_of_a_core(browser: Browser) -> float:
    async def cpu_s() -> float:
        processes = (await browser.send("SystemInfo.getProcessInfo"))["processInfo"]
        return sum(each["cpuTime"] for each in processes)

    await asyncio.sleep(ANIMATIONS_S)
    began, before = monotonic(), await cpu_s()
    await asyncio.sleep(5)
    return (await cpu_s() - before) / (monotonic() - began)


async def measure_caption(site: Path, rounds: int) -> bool:
    running, waiting = list[float](), list[float]()
    for _ in range(rounds):
        async with visit(site, []) as (browser, page):
            running.append(await share_of_a_core(browser))
            await click(page, "#dock [data-button=split]")
            await wait_for(page, enabled_button("continue"))
            waiting.append(await share_of_a_core(browser))
    figure("running front page", [100 * each for each in running], "% of a core")
    figure("waiting caption", [100 * each for each in waiting], "% of a core")
    ratios = [a / b for a, b in zip(waiting, running, strict=True)]
    return figure("waiting caption / running front page", ratios, "ratio")


async def measure_memory(site: Path, minutes: int) -> bool:
    heap: list[float] = []
    async with visit(site, [], "#tab=overview") as (browser, page):
        began = await simulated_seconds(browser)
        await run_command(page, "speed 100")
        await evaluate_in_worker(browser, LONG_TURNS)
        for eighth in range(1, 9):
            while await simulated_seconds(browser) < began + minutes * 60 * eighth / 8:  # noqa: ASYNC110
                await asyncio.sleep(1)
            heap.append(await evaluate_in_worker(browser, ALLOCATED_MB))
            figure(f"memory after {minutes * eighth / 8:g} minutes", heap[-1:], "MB")
    return figure("growth in the last quarter", [heap[-1] / heap[-3]], "ratio", budget=1.02)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("site", type=Path)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--minutes", type=int, default=40)
    parser.add_argument("--only", default="start,speed,caption,memory")
    args = parser.parse_args()
    parts = {
        "start": lambda: measure_start(args.site, args.rounds),
        "speed": lambda: measure_speed(args.site, args.rounds),
        "caption": lambda: measure_caption(args.site, args.rounds),
        "memory": lambda: measure_memory(args.site, args.minutes),
    }
    kept = [asyncio.run(parts[name]()) for name in args.only.split(",")]
    return 0 if all(kept) else 1


if __name__ == "__main__":
    sys.exit(main())
