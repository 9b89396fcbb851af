"""Measures the main figures of docs/reference/benchmarks.md: `python -m tests.bench.summary`.

The command prints one Markdown block for each section. With `--write`, it also replaces the blocks
between the markers `<!-- NAME -->` and `<!-- end -->` in that page and in the README. It writes
nothing unless every figure was measured. It requires Linux and `redis-server`.
"""

from __future__ import annotations

import argparse
import compileall
import os
import platform
import re
import time
from pathlib import Path

from masterless import PACKAGES
from tests.bench.table import Figure, Programs
from tests.docs.markdown import table

ROOT = Path(__file__).parents[2]
PAGES = (ROOT / "README.md", ROOT / "docs" / "reference" / "benchmarks.md")
RATES = "throughput --rounds {n}"
KILLS = "detection --only kills --repeats {n}"
HANGS = "detection --only hangs --repeats {n}"
DEMO = "dashboard --only starts --rounds {n}"
NODE = "node_cost --starts {n} --idle 5"
REDIS = "polling --only status,dashboard --rounds {n} --seconds 10"
HEADLINE = Figure(KILLS, "kill -9: dead in every view")
SECTIONS = {
    "throughput": {
        "Durable writes": Figure(RATES, "writes"),
        "Quorum reads": Figure(RATES, "reads"),
        "Latency of a write, 99th percentile": Figure(RATES, "writes: p99"),
        "Latency of a read, 99th percentile": Figure(RATES, "reads: p99"),
    },
    "detection": {
        "Until all nodes mark a killed node as dead": HEADLINE,
        "Until all nodes mark a paused node as dead": Figure(HANGS, "SIGSTOP: dead in every view"),
        "Longest gap between acknowledged writes after a kill": Figure(
            KILLS, "kill -9: longest time without an acknowledged write"
        ),
        "Until all nodes see a restarted node as alive, once it is ready": Figure(
            KILLS, "restarted: alive in every view after its ready line"
        ),
    },
    "start-up": {
        "Until one empty node is ready": Figure(NODE, "one node: ready"),
        "Until the demo's first frame": Figure(DEMO, "first frame, in elapsed time"),
        "Until the demo shows HEALTHY": Figure(DEMO, "convergence, in elapsed time"),
        "Work of all the demo's processes until HEALTHY": Figure(DEMO, "convergence"),
        "For comparison, starting Python and importing Textual": Figure(DEMO, "importing Textual"),
    },
    "memory": {
        "Resident memory of an idle node": Figure(NODE, "idle node of 5, lan profile: resident"),
        "Share of one core that an idle node uses": Figure(
            NODE, "idle node of 5, lan profile: CPU"
        ),
        "Traffic that an idle node sends": Figure(NODE, "idle node of 5, lan profile: sent"),
    },
    "inspecting": {
        "One run of `status`, including Python's start-up": Figure(REDIS, "status"),
        "For comparison, `redis-cli --cluster check`": Figure(REDIS, "redis-cli --cluster check"),
        "Commands that a dashboard sends to each node": Figure(REDIS, "commands per node"),
        "CPU usage of that dashboard": Figure(REDIS, "dashboard"),
    },
}


def rounded(value: float) -> str:
    """Format a result with two significant digits."""
    return f"{float(f'{value:.2g}'):,g}"


def measure_row(label: str, figure: Figure, programs: Programs) -> tuple[str, str, str, str]:
    result = programs.result(figure)
    if "median" not in result:
        raise SystemExit(f"{figure.name!r} was not measured, so no page was changed")
    median = f"{rounded(result['median'])} {result['unit']}".replace(" %", "%")
    spread = f"{rounded(result['min'])} to {rounded(result['max'])}"
    return label, median, spread, str(result["n"])


def idle_seconds() -> float:
    """Return the total time for which the cores have been idle."""
    return float(Path("/proc/uptime").read_text().split()[1])


def describe_machine() -> str:
    """Describe the hardware, and measure how much of it other programs are using."""
    cores, sample_s = os.cpu_count() or 1, 3
    before = idle_seconds()
    time.sleep(sample_s)
    busy = max(0.0, 1 - (idle_seconds() - before) / (sample_s * cores))
    model = re.search(r"model name\s*: (.+)", Path("/proc/cpuinfo").read_text())
    return (
        f"These tables were measured on {time.strftime('%-d %B %Y')} with Python "
        f"{platform.python_version()}, on {cores} cores ({model[1] if model else platform.machine()}).\n"
        f"Other programs were using {busy:.0%} of the processor when the run began."
    )


def write_blocks(blocks: dict[str, str]) -> None:
    for page in PAGES:
        text = re.sub(
            r"(?s)<!-- ([\w-]+) -->.*?<!-- end -->",
            lambda block: f"<!-- {block[1]} -->\n\n{blocks[block[1]]}\n\n<!-- end -->",
            page.read_text("utf-8"),
        )
        page.write_text(text, "utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=7, help="Samples per figure (default: 7)")
    parser.add_argument("--write", action="store_true", help="Update the manual and the README")
    args = parser.parse_args()
    for package in PACKAGES:
        compileall.compile_dir(ROOT / package, quiet=1)  # An installation has bytecode too.
    blocks = {"machine": describe_machine()}
    print(blocks["machine"], end="\n\n", flush=True)
    programs = Programs(args.rounds, keys=0)
    for name, figures in SECTIONS.items():
        rows = [measure_row(label, figure, programs) for label, figure in figures.items()]
        blocks[name] = table(("Measurement", "Median", "Range", "Samples"), rows)
        print(blocks[name], end="\n\n", flush=True)
    kills = programs.result(HEADLINE)
    blocks["headline"] = (
        f"After a `kill -9` in the demo, all other nodes mark the node as dead within "
        f"**{rounded(kills['max'])} s** (the worst of {kills['n']} runs on {os.cpu_count()} cores)."
    )
    if args.write:
        write_blocks(blocks)


if __name__ == "__main__":
    main()
