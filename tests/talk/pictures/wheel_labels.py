"""Reads the names in a slide's wheel from the screen, by their angle around the wheel's title."""

from __future__ import annotations

import re
from math import atan2, hypot, tau

from talk.slideshow.painting import SlideScene, paint_slide


def wheel_labels(step: SlideScene, count: int, size: tuple[int, int]) -> list[list[str]]:
    """Return the labels of each of `count` slices, clockwise from the top."""
    lines = paint_slide(step, *size).lines()
    band = [y for y, line in enumerate(lines) if y > 3 and re.match(r"[^╭│╰]{0,40}?[▀▄]", line)]
    title = next(filter(None, (re.search("all rooms|your-answer", line) for line in lines)))
    centre_x, centre_y = sum(title.span()) / 2, (band[0] + band[-1] + 1) / 2
    slices: list[list[str]] = [[] for _ in range(count)]
    for y in range(band[0], band[-1] + 1):
        for label in re.finditer(r"[+✕]?n\d(→n\d)?", lines[y]):
            right, up = sum(label.span()) / 2 - centre_x, 2 * (centre_y - y - 0.5)
            if hypot(right, up) <= band[-1] + 1 - band[0]:
                slices[int(atan2(right, up) % tau / tau * count)].append(label[0])
    return slices
