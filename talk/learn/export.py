"""Renders recorded lessons as one web page that needs no other file and no network.

The page contains the text of every step, the measured results, the clips and the manual pages that
the lessons link to. Its script shows one step at a time. Without JavaScript, it is a plain document.
"""

from __future__ import annotations

import json
import re
import zlib
from base64 import b64encode
from collections.abc import Iterable, Sequence
from html import escape
from importlib.resources import files
from typing import Final

from markdown_it import MarkdownIt
from msgspec.structs import replace

from talk.deck.model import Block, Slide, StyledRun
from talk.handout.text import slide_text_html
from talk.learn.card_text import outcome_paragraphs
from talk.learn.lesson import Lesson, LessonStep, manual_page_name
from talk.learn.recorder import FRAME_US, SIZES, RecordedLesson, SvgRowStore
from talk.learn.state import StepOutcome
from tui.draw.svg import CELL_H, CELL_W, FONT
from tui.help.manual_pages import page_files

TITLE: Final = "The road to a masterless system"
INTRODUCTION: Final = (
    "In each lesson you predict what a fault will do, watch it, and see if you were right."
)
_IMAGE: Final = re.compile(r"!\[[^\]]*\]\([^)]*\)")
"""The parts of a manual page that have no use in a single exported file."""
_MANUAL_LINK: Final = re.compile(r'<a href="(?!https?:)[^"]*">(.*?)</a>', re.DOTALL)
_POLICY: Final = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'"


def render_lessons_html(
    recorded: Sequence[RecordedLesson], row_store: SvgRowStore, *, real_processes: bool
) -> str:
    lessons = [each.state.lesson for each in recorded]
    film = {
        "period": FRAME_US // 1_000,
        "cell": [CELL_W, CELL_H],
        "font": FONT,
        "sizes": SIZES,
        "rows": row_store.rows,
        "clips": {
            f"{_step_html_id(each.state.lesson, index)}{'-action' * acted}": frames
            for each in recorded
            for (index, acted), frames in each.clips.items()
        },
    }
    packed = b64encode(zlib.compress(json.dumps(film, separators=(",", ":")).encode())).decode()
    source = (
        "real nodes" if real_processes else "simulated nodes, which run the same code as real ones"
    )
    steps = (
        _step_html(each.state.lesson, index, each.state.outcomes.get(index, StepOutcome()))
        for each in recorded
        for index in range(len(each.state.lesson.steps))
    )
    resources = files("talk.learn")
    return (
        '<!doctype html>\n<html lang="en">\n<head>\n<meta charset="utf-8">\n'
        '<meta name="viewport" content="width=device-width, initial-scale=1">\n'
        f'<meta http-equiv="Content-Security-Policy" content="{_POLICY}">\n'
        f"<title>{TITLE}</title>\n"
        f"<style>\n{resources.joinpath('page.css').read_text('utf-8')}</style>\n</head>\n<body>\n"
        f"{_menu_html(lessons, source)}{''.join(steps)}{_manual_pages_html(lessons)}"
        f'<script id="film" type="text/plain">{packed}</script>\n'
        f"<script>\n{resources.joinpath('page.js').read_text('utf-8')}</script>\n</body>\n</html>\n"
    )


def _step_html_id(lesson: Lesson, index: int) -> str:
    return f"lesson-{lesson.number}-{index + 1}"


def _manual_page_html_id(page: str) -> str:
    return f"manual-{page.replace('/', '-')}"


def _menu_html(lessons: Iterable[Lesson], cluster_description: str) -> str:
    items = "".join(
        f'<li><a href="#{_step_html_id(lesson, 0)}" data-lesson="{escape(lesson.name)}">'
        f"<small>{escape(lesson.part)}</small><b>{lesson.number}. {escape(lesson.title)}</b>"
        f"<span>{escape(lesson.terms)}</span></a></li>\n"
        for lesson in lessons
    )
    return (
        f'<section id="lessons"><h1 tabindex="-1">{TITLE}</h1>\n<p>{INTRODUCTION}</p>\n'
        f'<p class="muted">This page plays recordings of {cluster_description}. Every result was measured '
        "during the recording. To break a live cluster yourself, run <code>masterless learn</code>."
        f'</p>\n<ol class="menu">\n{items}</ol></section>\n'
    )


def _step_html(lesson: Lesson, index: int, outcome: StepOutcome) -> str:
    step, total, name = lesson.steps[index], len(lesson.steps), _step_html_id(lesson, index)
    is_last = index == total - 1
    back = f"#{_step_html_id(lesson, index - 1)}" if index else "#lessons"
    following = "#lessons" if is_last else f"#{_step_html_id(lesson, index + 1)}"
    label = "Finish this lesson" if is_last else f"Next: {lesson.steps[index + 1].title}"
    finishes = f' data-finishes="{escape(lesson.name)}"' if is_last else ""
    figure = (
        '<figure><svg role="img" aria-label="Recording of the cluster"></svg>'
        '<figcaption><button type="button" class="play">Pause</button>'
        '<input type="range" min="0" value="0" aria-label="Position in the recording">'
        "</figcaption></figure>"
    )
    return (
        f'<section class="step" id="{name}"{finishes}><header><a href="#lessons">All lessons</a>'
        f"<span>Lesson {lesson.number}: {escape(lesson.title)}</span>"
        f"<span>Step {index + 1} of {total}</span></header>\n"
        f'<h2 tabindex="-1">{escape(step.title)}</h2>\n{figure if step.view else ""}'
        f'<div class="card">{_blocks_html(step.text)}{_question_html(step, name)}'
        f"{_result_html(step, outcome)}"
        '<p class="warn" role="status"></p>'
        f'<nav><a class="back" href="{back}">Back</a>'
        f'<a class="next" href="{following}">{escape(label)}</a></nav>'
        "</div></section>\n"
    )


def _question_html(step: LessonStep, input_name: str) -> str:
    answers = "".join(
        f'<label><input type="radio" name="{input_name}" value="{number}">'
        f"<kbd>{number + 1}</kbd><span>{_styled_text_html(choice.text)}</span></label>\n"
        for number, choice in enumerate(step.choices)
    )
    question = f'<fieldset aria-label="Your answer">\n{answers}</fieldset>\n' if answers else ""
    if not step.has_result:
        return question
    label, act = step.instruction or "Check your answer", step.action
    # The terminal's instruction for a write is about typing.
    if act is not None and act.request is not None and act.is_put and not step.is_challenge:
        label = f"Write {act.request.key} = {act.request.value} through {act.request.node}."
    return f'{question}<button type="button" class="act">{escape(label)}</button>\n'


def _result_html(step: LessonStep, outcome: StepOutcome) -> str:
    if not step.has_result:
        return ""
    correct = "".join(_styled_text_html(choice.text) for choice in step.choices if choice.correct)
    verdicts = "".join(
        f'<p class="verdict" data-answer="{number}">'
        + (
            f'<b class="good">Right.</b> {_styled_text_html(choice.feedback)}'
            if choice.correct
            else f'<b class="warn">Not quite.</b> {_styled_text_html(choice.feedback)}<br>'
            f'<b class="good">The answer:</b> {correct}'
        )
        + "</p>\n"
        for number, choice in enumerate(step.choices)
    )
    measured = "".join(
        f'<li><span class="{each.marker[1]}">{each.marker[0]}</span>'
        f"{escape(''.join(text for text, _ in each.text))}</li>\n"
        for each in outcome_paragraphs(outcome)
    )
    return (
        f'<div class="result" tabindex="-1">{verdicts}<ul class="measured">{measured}</ul>'
        f"{_blocks_html(step.explanation)}</div>\n"
    )


def _styled_text_html(runs: tuple[StyledRun, ...]) -> str:
    return _blocks_html([Block("text", (runs,))]).strip().removeprefix("<p>").removesuffix("</p>")


def _blocks_html(blocks: Iterable[Block]) -> str:
    """Convert text blocks to HTML.

    Links to manual pages are rewritten to point to the copies of those pages in the exported
    document.
    """
    pages = page_files()
    linked = (
        replace(
            block,
            links=tuple(
                f"#{_manual_page_html_id(manual_page_name(url))}"
                if manual_page_name(url) in pages
                else url
                for url in block.links
            ),
        )
        for block in blocks
        if block.kind != "quote"  # A quote is a tip about the dashboard's keys.
    )
    return slide_text_html(Slide(0, blocks=tuple(linked)))


def _manual_pages_html(lessons: Iterable[Lesson]) -> str:
    pages, markdown = page_files(), MarkdownIt("commonmark", {"html": False}).enable("table")
    steps = (step for lesson in lessons for step in lesson.steps)
    urls = (url for step in steps for block in step.text + step.explanation for url in block.links)
    sections: list[str] = []
    for page in dict.fromkeys(map(manual_page_name, urls)):
        if page in pages:
            text = _IMAGE.sub("", pages[page].read_text("utf-8"))
            html = _MANUAL_LINK.sub(r"\1", markdown.render(text))
            sections.append(
                f'<section class="manual" id="{_manual_page_html_id(page)}">'
                f'<header><a href="#lessons">All lessons</a></header>\n{html}</section>\n'
            )
    return "".join(sections)
