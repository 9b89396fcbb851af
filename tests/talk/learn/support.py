"""A short test lesson, and helpers that send key presses to a tutorial on simulated nodes."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from textual.events import Key

import masterless
from talk.learn.app import TutorialApp
from talk.learn.backends import SimulatedLessonBackend
from talk.learn.lesson import Lesson, read_lesson
from talk.learn.progress import CompletedLessons
from talk.learn.state import LessonState
from tui.draw.themes import AppearanceOptions

TEXT = """\
---
title: A short lesson
sub_title: quorum
---

Write
===

Store a value.

```live
cluster key=cat
```
```cue
start nodes=5 answers=2
on key
say "Write meow to cat."
write cat meow n4
```
```claim
acknowledged: acks >= 2 at end
```

<!-- end_slide -->

Kill
===

Is the key still readable?

- [ ] No.
    - Two replicas are left.
- [x] Yes.

```live
cluster key=cat
```
```cue
on key
say "Kill n3."
kill n3
wait believing-dead n3 = all within 10s
read cat n1
```
```claim
readable: returned meow = all at end
```

<!-- pause -->

This is a **quorum**.

<!-- end_slide -->

Recap
===

Read more: [Replication](../../docs/concepts/replication.md)
"""


def short_lesson(old: str = "", new: str = "") -> Lesson:
    """Parse the test lesson, after replacing the first occurrence of `old` in its text with `new`."""
    assert old in TEXT
    return read_lesson(TEXT.replace(old, new, 1), "short.md")


def run_command(*arguments: str) -> int:
    args = masterless.parser(["learn"], "masterless").parse_args(["learn", *arguments])
    return args.run(args)


class SlowBackend(SimulatedLessonBackend):
    """A simulation that runs slowly enough to leave CPU time for the Textual app."""

    async def pass_time(self, duration_us: int) -> None:
        await asyncio.sleep(0.01)
        await super().pass_time(duration_us)


class Reader:
    def __init__(self, app: TutorialApp) -> None:
        self.app = app

    @property
    def state(self) -> LessonState:
        assert self.app.session is not None
        return self.app.session.state

    @property
    def screen(self) -> str:
        return "\n".join(self.app.frame(self.app.displayed_scene(), 80, 24).lines())

    async def until(self, condition: Callable[[], object]) -> None:
        async with asyncio.timeout(50):
            while not condition():  # noqa: ASYNC110
                await asyncio.sleep(0.02)

    async def press(self, *keys: str) -> None:
        """Press keys, and wait until the lesson expects input again."""
        app = self.app
        for key in keys:
            handled = asyncio.Event()
            app.post_message(Key(key, key if len(key) == 1 else None))
            # Textual routes the key event through the screen before the app handles it.
            for _ in range(3):
                handled.clear()
                app.screen.call_later(app.call_later, handled.set)
                await handled.wait()
        await self.until(lambda: not app.steps.busy)
        await self.until(lambda: not app.faults.is_injecting)
        await self.until(lambda: app.steps.view or not app.keys.operations.busy)
        await self.until(
            lambda: (
                app.in_menu
                or re.search(r"Step |Challenge \d", self.screen)
                or app.state.selection.screen != "overview"
            )
        )
        await self.until(lambda: app.in_menu or self.state.next_action != "wait")


@asynccontextmanager
async def tutorial(progress: Path, lesson: Lesson | None = None) -> AsyncGenerator[Reader]:
    """Start the tutorial app at its menu, which lists only `lesson` (default: `short_lesson()`)."""
    completed = CompletedLessons(progress)
    app = TutorialApp(
        [lesson or short_lesson()], None, lambda: SlowBackend(1), completed, AppearanceOptions()
    )
    async with app.run_test(size=(80, 24)):
        reader = Reader(app)
        await reader.until(lambda: app.faults.injector)
        try:
            yield reader
        finally:
            if app.is_running and not app.switching:
                app.leave()
            await reader.until(lambda: app.return_code is not None)
    assert app.failure is None
