"""Plays every experiment and every guided lesson, with only the commands that each browser has."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable

from talk.learn.lesson import open_lessons
from tests.masterless.site.hosting import TEXT, wait_for
from tests.masterless.site.phone import enabled_button

Check = Callable[..., Awaitable[None]]


async def _press(page, name: str) -> None:
    await wait_for(page, enabled_button(name))
    before = await page.evaluate(TEXT)
    await page.evaluate(f"{enabled_button(name)}.click()")
    await wait_for(page, f"{TEXT} !== {json.dumps(before)}")


async def play_everything(page, check: Check) -> None:
    """Call `check` with the page at each step."""
    await _press(page, "introduction")
    steps = 0
    while not await page.evaluate(f"!!{enabled_button('kill')}"):
        await wait_for(page, enabled_button("continue"))
        await check(page)
        await _press(page, "continue")
        steps += 1
    assert steps == 31
    await page.evaluate("document.querySelector('[data-button=list]').click()")
    for lesson in open_lessons():
        if not any(step.is_challenge for step in lesson.steps):
            await _press(page, f"lesson {lesson.number}")
            await _play_lesson(page, check)


async def _play_lesson(page, check: Check) -> None:
    answer = enabled_button("answer 1")
    while await page.evaluate("document.body.dataset.mode") != "list":
        await wait_for(page, f"!!({enabled_button('next')} || {answer})")
        await check(page)
        assert "did not do what this lesson expected" not in await page.evaluate(TEXT)
        await page.evaluate(f"{answer}?.click()")
        await _press(page, "next")
