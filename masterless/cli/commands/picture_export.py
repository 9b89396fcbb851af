"""Export of experiment results for `compare --export` and `pair --export`.

The output is an SVG image for slides, or an HTML page with one tab per experiment.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from cluster.experiments.compare.results import Comparison
from cluster.experiments.pairs.model import PAIRS, ExperimentRecord
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted
from cluster.util.output_files import export_kind
from cluster.util.quantities import format_bytes
from masterless.cli.errors import EXIT_FAILURE, CommandError
from masterless.cli.output import warn
from tui.dashboard.saving import write_output
from tui.draw.frame import Frame
from tui.draw.svg import frame_to_svg
from tui.draw.themes import Palette
from tui.export.html_player import PHONE, PageTab, PlayerPage
from tui.panels.comparison import render_comparison
from tui.pictures.pair import draw_full_experiment
from tui.scene import Scene

WIDTH: Final = 118
"""Width of an exported chart, in columns. It leaves space for the numbers beside the timelines."""
SCENE: Final = Scene(ClusterView(), 0)


class NamedChart(NamedTuple):
    """A chart with the name and description that its tab shows."""

    name: str
    description: str
    draw: Callable[[int], Frame]
    """Function that renders the chart at a given width. The content determines the height."""


def export_comparisons(comparisons: list[Comparison], args: argparse.Namespace) -> None:
    """Write the architecture comparisons to the `--export` file. Raises `CommandError` if the file
    cannot be written.
    """
    pictures = [
        NamedChart(
            comparison.schedule, comparison.about, partial(render_comparison, comparison, SCENE)
        )
        for comparison in comparisons
    ]
    _export_charts("Architectures compared", pictures, Path(args.export), args.theme or "dark")


def export_design_experiments(records: list[ExperimentRecord], args: argparse.Namespace) -> None:
    """Write the results of the experiments that compare a wrong design with a right one to the
    `--export` file. Raises `CommandError` if the file cannot be written.
    """
    pictures = [
        NamedChart(
            record.name,
            f"{record.dont} {record.do}",
            partial(draw_full_experiment, PAIRS[record.name], record),
        )
        for record in records
    ]
    title = "What not to do, and what to do instead"
    _export_charts(title, pictures, Path(args.export), args.theme or "dark")


def _export_charts(title: str, charts: list[NamedChart], file: Path, palette: Palette) -> None:
    is_html = file.suffix.lower() == ".html"
    try:
        text = (
            _render_html(title, charts, palette)
            if is_html
            else frame_to_svg(_stack_vertically(charts), palette)
        )
        write_output(file, text, export_kind(file))
    except OSError as error:
        raise CommandError(f"{file}: {error.strerror or error}", EXIT_FAILURE) from None
    warn(f"{file}: {counted(len(charts), 'chart')}, {format_bytes(file.stat().st_size)}")


def _stack_vertically(charts: list[NamedChart]) -> Frame:
    """Render the charts into one frame, stacked vertically."""
    frames = [chart.draw(WIDTH) for chart in charts]
    column = Frame(WIDTH, sum(frame.height for frame in frames))
    y = 0
    for frame in frames:
        column.paste(frame, 0, y)
        y += frame.height
    return column


def _render_html(title: str, charts: list[NamedChart], palette: Palette) -> str:
    page = PlayerPage(palette, SCENE.glyphs)
    for chart in charts:
        page.add_tab(PageTab(chart.name, chart.description))
        for size_name, width in (("wide", WIDTH), ("phone", PHONE[0])):
            frame = chart.draw(width)
            page.add_frame(chart.name, size_name, frame, ("compare", SCENE), frame.height)
    return page.render_html(title, charts[0].name)
