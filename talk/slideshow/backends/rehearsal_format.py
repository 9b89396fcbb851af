"""The names in a recorded talk, which `talk.rehearsal` writes and `talk.slideshow.backends.recorded` reads."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from talk.deck.model import Slide

KIND: Final = "talk"
"""The kind of the marks that a rehearsal writes to the recording."""
RENEWED: Final = "another cluster"
LEFT: Final = "slide left"


def slide_names(slides: Sequence[Slide]) -> list[str]:
    """Return a unique name for each slide: its title, followed by a number if the title repeats."""
    seen: Counter[str] = Counter()
    unique_names: list[str] = []
    for slide in slides:
        title = slide.title or "(no title)"
        seen[title] += 1
        unique_names.append(title if seen[title] == 1 else f"{title} ({seen[title]})")
    return unique_names


def experiment_results_path(path: Path) -> Path:
    """Return the path of the file that stores a recording's experiment results."""
    return path.with_suffix(".pairs.json")
