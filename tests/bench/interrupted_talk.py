"""Checks the bundled talk at speaking pace, with a two-minute interruption before each key press.

    python -m tests.bench.interrupted_talk

The talk runs on simulated nodes, in simulated time. The exit status is that of `talk --check`.

`./demo.sh talk --check --real --paced` covers the real processes and BEAM nodes. It takes as long
as the talk with all its questions.
"""

from __future__ import annotations

import asyncio
import sys

from cluster.config import SECOND
from masterless.cli.output import print_result
from talk.check import SlideReport
from talk.report import failure_lines, slide_summary_line, summary_line
from tests.talk.paced_talk import check_with_pauses

INTERRUPTION_S = 120


def print_slide(slide: SlideReport) -> None:
    print_result([slide_summary_line(slide)])


def main() -> int:
    report = asyncio.run(check_with_pauses(INTERRUPTION_S * SECOND, print_slide))
    command = f"./demo.sh talk --check --paced --interruption {INTERRUPTION_S}"
    print_result([*failure_lines(report, command), summary_line(report)])
    return report.exit_status


if __name__ == "__main__":
    sys.exit(main())
