"""Renders the README's animation from a recording of the real demo."""

from __future__ import annotations

from pathlib import Path

from tui.draw.frame import Frame
from tui.export.files import (
    ExportOptions,
    render_animated_svg,
    timestamped_frames,
)
from tui.recording.reader import Recording

ROOT = Path(__file__).parents[3]
PICTURE = ROOT / "docs" / "images" / "overview.svg"
README_RECORDING = Path(__file__).with_name("recovered-n4.rec")
"""A run of the real demo, saved with `R`. n4 is killed after five seconds, and restarted ten seconds later."""
_OPTIONS = ExportOptions(width=120, height=36, at_us=1_250_000, lasting_us=21_500_000, live=True)


def readme_frames() -> list[tuple[float, Frame]]:
    """Return two frames per second, which keeps the file small."""
    with Recording(README_RECORDING) as recording:
        return list(timestamped_frames(recording, _OPTIONS))[::2]


def readme_animation() -> str:
    return render_animated_svg(readme_frames(), _OPTIONS.palette)
