"""Reads the page's SVG picture."""

from __future__ import annotations

from xml.etree.ElementTree import fromstring


def drawn_values(svg: str) -> dict[str, str]:
    """Return the sorted values in each node that shows any."""
    values: dict[str, str] = {}
    for node in fromstring(svg).iterfind(".//*[@role='button']"):
        pills = [part for part in node if part.get("class", "").startswith("value ")]
        if pills:
            values[node.attrib["data-id"]] = " ".join(sorted("".join(p.itertext()) for p in pills))
    return values
