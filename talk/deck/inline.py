"""Conversion of inline Markdown to styled runs of text.

A terminal can't display images or HTML. An image becomes its alt text, and an HTML tag is dropped.
Both produce a warning.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from markdown_it.tree import SyntaxTreeNode

from talk.deck.grammar.tokens import DeckSource, quote_for_error
from talk.deck.limits import replace_control_chars
from talk.deck.model import Style, StyledRun

_STYLES: Final[dict[str, Style]] = {
    "strong": "strong",
    "em": "em",
    "code_inline": "code",
    "s": "strike",
}
_TAG: Final = re.compile(r"</?([A-Za-z][A-Za-z0-9]*)")
_IMAGE_OPTION: Final = re.compile(
    r"(?<![^\s,])(?:drop-shadow:\S+|(?:image|w|width|h|height|blur|brightness|contrast|grayscale"
    r"|hue-rotate|invert|opacity|saturate|sepia):[^\s,]+)"
)
_MARP_IMAGE_KEYWORDS: Final = frozenset({
    "bg", "auto", "fit", "contain", "cover", "left", "right", "vertical", "blur", "brightness",
    "contrast", "drop-shadow", "grayscale", "hue-rotate", "invert", "opacity", "saturate", "sepia",
})  # fmt: skip
"""Options without a value. They are ordinary words in an alt text that has any other word."""
_ALT: Final = re.compile(r"""\balt=(?:"([^"]*)"|'([^']*)')""")
_HTML_TAGS: Final = re.compile(
    "a|b|big|center|code|del|details|div|em|figcaption|figure|font|h[1-6]|i|iframe|kbd|li|mark|ol|p"
    "|pre|s|section|small|span|strong|sub|summary|sup|table|tbody|td|th|thead|tr|u|ul|video"
)
"""Names of the tags that are dropped. Other text in angle brackets, such as `<T>`, is displayed."""
_BREAKING_TAGS: Final = re.compile(
    "center|details|div|figcaption|figure|h[1-6]|li|ol|p|pre|section|summary|table|td|th|tr|ul"
)
"""Names of the tags that separate the text before them from the text after them."""


def _without_image_options(alt: str) -> str:
    """Return the alt text of a Markdown image without the options of presenterm and Marp. A background
    image keeps only the word `bg`.
    """
    words = _IMAGE_OPTION.sub("", alt).strip(", ").split()
    if set(words) <= _MARP_IMAGE_KEYWORDS:
        return "bg" if "bg" in words else ""
    return " ".join(words)


class RawHtml(NamedTuple):
    """An HTML comment or other HTML fragment, with the line number on which it starts."""

    text: str
    line: int


class _Span(NamedTuple):
    text: str
    style: Style
    url: str = ""


class InlineText:
    """The styled text of a paragraph, a heading or a table cell."""

    def __init__(self, source: DeckSource, node: SyntaxTreeNode, line: int) -> None:
        self._source = source
        self._line = line
        self._spans: list[list[_Span]] = [[]]
        self.comments: list[RawHtml] = []
        for child in node.children:
            self._add_node(child, "", "")
        lines = [spans for spans in map(_merge_spans, self._spans) if spans]
        self.lines: tuple[tuple[StyledRun, ...], ...] = tuple(
            tuple((span.text, span.style) for span in spans) for spans in lines
        )
        self.links = tuple(span.url for spans in lines for span in spans if span.style == "link")

    def _add_text(self, text: str, style: Style, url: str = "") -> None:
        self._spans[-1].append(_Span(replace_control_chars(text), "link" if url else style, url))

    def _add_node(self, node: SyntaxTreeNode, style: Style, url: str) -> None:
        style = style if style == "strike" else _STYLES.get(node.type, style)
        match node.type:
            case "text" | "code_inline":
                self._add_text(node.content, style, url)
            case "softbreak" | "hardbreak":
                self._spans.append([])
                self._line += 1
            case "html_inline":
                self._add_html(node.content, style, url)
                self._line += node.content.count("\n")
            case "image":
                file_name = str(node.attrs["src"]).rpartition("/")[2]
                self._add_image(_without_image_options(node.content) or file_name, url)
            case "footnote_ref":
                self._add_text(footnote_mark(node), "note")
            case _:
                if node.type == "link":
                    url = str(node.attrs["href"])
                    if not node.children:
                        self._add_text(url, style, url)
                for child in node.children:
                    self._add_node(child, style, url)

    def _add_image(self, alt: str, url: str) -> None:
        if alt.split()[:1] == ["bg"]:  # Marp's syntax, in which the alt text consists of options.
            self._source.warn(
                self._line, "background images are not supported; this one is ignored"
            )
            return
        self._source.warn(self._line, "images are not supported; the slide shows the alt text")
        alt = " ".join(alt.split())
        self._add_text(f"[image: {alt}]" if alt else "[image]", "image", url)

    def _add_html(self, html: str, style: Style, url: str) -> None:
        name = tag[1].lower() if (tag := _TAG.match(html)) else ""
        if _BREAKING_TAGS.fullmatch(name):
            self._spans.append([])
        if html.startswith("<!--"):
            self.comments.append(RawHtml(html, self._line))
        elif name == "br":
            self._spans.append([])
        elif name == "img":
            self._add_image(alt[1] or alt[2] or "" if (alt := _ALT.search(html)) else "", url)
        elif not _HTML_TAGS.fullmatch(name):
            self._add_text(" ".join(html.split()), style, url)
        elif not html.startswith("</"):
            self._source.warn(
                self._line, f"HTML is not supported; {quote_for_error(html)} is ignored"
            )


def footnote_mark(node: SyntaxTreeNode) -> str:
    """Return the mark, such as `[a]`, of a footnote or of a reference to a footnote."""
    return replace_control_chars(f"[{node.meta['label']}]")


def _merge_spans(spans: list[_Span]) -> list[_Span]:
    """Merge adjacent spans that have the same style and URL.

    Also remove whitespace from the start and the end of the line.
    """
    merged: list[_Span] = []
    for span in spans:
        if merged and (merged[-1].style, merged[-1].url) == (span.style, span.url):
            merged[-1] = span._replace(text=merged[-1].text + span.text)
        elif span.text:
            merged.append(span)
    if merged:
        merged[0] = merged[0]._replace(text=merged[0].text.lstrip())
        merged[-1] = merged[-1]._replace(text=merged[-1].text.rstrip())
    return [span for span in merged if span.text]
