"""Times as the viewer's own clock shows them."""

from __future__ import annotations

from tui.scene import Scene


def format_clock(scene: Scene, time_us: int, decimals: int = 1) -> str:
    """Format a time as a local time of day, such as 14:22:07.4."""
    second, fraction = divmod(time_us + scene.zone_us, 1_000_000)
    minute, s = divmod(second, 60)
    hour, m = divmod(minute, 60)
    text = f"{hour % 24:02}:{m:02}:{s:02}"
    return f"{text}.{fraction:06}"[: len(text) + 1 + decimals] if decimals else text
