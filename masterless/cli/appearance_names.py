"""The values that the options and the settings file accept for the dashboard's appearance."""

from __future__ import annotations

from typing import Final

THEMES: Final = ("dark", "light", "contrast", "mono")
"""Names in `tui.draw.themes.PALETTES`, which is too slow to import for `--help`."""
GLYPHS: Final = ("unicode", "braille", "block", "ascii")
"""Names in `tui.draw.themes.GLYPHS`, which is too slow to import for `--help`."""
MOTIONS: Final = ("full", "reduced")
"""Names in `tui.draw.themes.MOTION`, which is too slow to import for `--help`."""
