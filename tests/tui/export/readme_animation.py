"""Renders the README's animation from a recording of the real demo."""

from __future__ import annotations

from pathlib import Path

from tui.export.files import (
    ExportOptions,
    render_animated_svg,
    timestamped_frames,
)
from tui.recording.reader import Recording

ROOT = Path(__file__).parents[3]
PICTURE = ROOT / "docs" / "images" / "overview.svg"
README_RECORDING = Path(__file__).with_name("recovered-n4.rec")
"""Sixteen seconds of the real demo, in which n4 is killed, is restarted and catches up."""


def readme_animation() -> str:
    """Return the README's animation. It has two frames per second to keep the file small."""
    options = ExportOptions(width=120, height=36, at_us=2_200_000, lasting_us=13_300_000, live=True)
    with Recording(README_RECORDING) as recording:
        return render_animated_svg(
            list(timestamped_frames(recording, options))[::2], options.palette
        )
