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


def drawn_client(svg: str) -> tuple[str, ...]:
    """Return the client's request and its result, or nothing if the picture has no client."""
    texts = fromstring(svg).iterfind(".//*[@data-id='client']/{*}text")
    return tuple(text.text or "" for text in texts)[1:]


def drawn_arrows(svg: str) -> dict[tuple[str, ...], str]:
    """Return the label of each message, by its sender and its receiver."""
    groups = (each for each in fromstring(svg)[-1] if each.attrib["class"].startswith("arrow"))
    return {tuple(each.attrib["data-id"].split()[:2]): "".join(each.itertext()) for each in groups}


def hint_receivers(svg: str) -> list[str]:
    """Return the node at which each arrow of a hint points."""
    arrows = fromstring(svg).iterfind(".//*[@class='arrow warn']")
    return [arrow.attrib["data-id"].split()[1] for arrow in arrows]


def assert_hint_precedes_value(pictures: list[str], node: str, value: str) -> None:
    """Check that the last picture without the value on the node already has the hint's arrow."""
    first = [drawn_values(svg).get(node) for svg in pictures].index(value)
    assert node in hint_receivers(pictures[first - 1])
