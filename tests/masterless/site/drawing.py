"""Reads the page's SVG picture."""

from __future__ import annotations

import re
from xml.etree.ElementTree import fromstring

from masterless.site.pictures.geometry import CARD_HEIGHT, CARD_WIDTH


def drawn_values(svg: str) -> dict[str, str]:
    """Return the sorted values in each node that shows any."""
    values: dict[str, str] = {}
    for node in fromstring(svg).iterfind(".//*[@role='button']"):
        pills = [part for part in node if part.get("class", "").startswith("value ")]
        if pills:
            values[node.attrib["data-id"]] = " ".join(sorted("".join(p.itertext()) for p in pills))
    return values


def drawn_client(svg: str) -> tuple[str, ...]:
    """Return the client's request and its result, or nothing if the picture has no client."""
    texts = fromstring(svg).iterfind(".//*[@data-id='client']/{*}text")
    return tuple(text.text or "" for text in texts)[1:]


def drawn_arrows(svg: str) -> dict[tuple[str, ...], str]:
    """Return the label of each message, by its sender and its receiver."""
    groups = fromstring(svg)[-1]  # The labels follow the arrows.
    return {tuple(each.attrib["data-id"].split()[:2]): "".join(each.itertext()) for each in groups}


def label_collisions(svg: str) -> list[tuple[str, str]]:
    """Return each label of a message that overlaps a node or another label, with what it overlaps."""
    root = fromstring(svg)
    boxes: list[tuple[str, float, float, float, float]] = []
    for node in root.iterfind(".//*[@role='button']"):
        x, y, scale = map(float, re.findall(r"-?[\d.]+", node.attrib["style"]))
        boxes.append((node.attrib["data-id"], x, y, CARD_WIDTH * scale, CARD_HEIGHT * scale))
    collisions: list[tuple[str, str]] = []
    for text in root[-1].iterfind(".//{*}text") if boxes else ():
        if label := text.text:
            x, y, size = (float(text.attrib[name]) for name in ("x", "y", "font-size"))
            width = len(label) * size * 0.65
            collisions += (
                (label, name)
                for name, other_x, other_y, other_width, other_height in boxes
                if abs(x - other_x) < (width + other_width) / 2
                and abs(y - other_y) < (size + other_height) / 2
            )
            boxes.append((label, x, y, width, size))
    return collisions


def hint_receivers(svg: str) -> list[str]:
    """Return the node at which each arrow of a hint points."""
    arrows = fromstring(svg).iterfind(".//*[@class='arrow warn']")
    return [arrow.attrib["data-id"].split()[1] for arrow in arrows]


def assert_hint_precedes_value(pictures: list[str], node: str, value: str) -> None:
    """Check that the last picture without the value on the node already has the hint's arrow."""
    first = [drawn_values(svg).get(node) for svg in pictures].index(value)
    assert node in hint_receivers(pictures[first - 1])
