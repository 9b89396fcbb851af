"""The `learn` command. Its heavy modules are imported only when it runs."""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from cluster.util.program import Activity
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, EXIT_USAGE, CommandError, OptionError
from masterless.cli.options import APPEARANCE_OPTIONS, add_appearance_options, appearance_from_args
from masterless.cli.output import print_streaming_line, say, warn
from masterless.cli.parser import Commands, run_async
from tui.terminal import is_ansi_terminal

if TYPE_CHECKING:
    from talk.learn.backends import LessonBackend
    from talk.learn.lesson import Lesson
    from talk.learn.menu import LessonMenu

SEED: Final = 1


def add_learn_command(commands: Commands) -> None:
    parser = commands.add(
        "learn", run_learn_command, "Take the hands-on tutorial on a live cluster"
    )
    parser.reserve_failure_status(lambda args: args.check)
    add = parser.add_argument
    add(
        "lesson",
        nargs="?",
        default="",
        metavar="LESSON",
        help="Number of a lesson, or a Markdown file or directory with your own lessons (default: choose from a list)",
    )
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--list", action="store_true", help="Print the list of lessons")
    mode.add_argument(
        "--check",
        action="store_true",
        help="Run the lessons in the simulator without a display, and verify every claim",
    )
    mode.add_argument(
        "--export",
        type=Path,
        metavar="FILE",
        help="Write the lessons as one offline web page (.html) that replays the cluster at each step",
    )
    add(
        "--sim",
        action="store_true",
        help="Take the lessons on simulated nodes instead of real processes",
    )
    add("--real", action="store_true", help="Use real nodes for --check or --export")
    add_appearance_options(parser)
    parser.limit_options(
        APPEARANCE_OPTIONS,
        "without --list, --check or --export",
        lambda args: not (args.list or args.check or args.export),
    )


def run_learn_command(args: argparse.Namespace) -> ExitStatus:
    lessons, chosen = _load_lessons_and_selection(args.lesson)
    selected = lessons if chosen is None else (chosen,)
    for lesson in selected:
        for warning in lesson.deck.warnings:
            warn(str(warning))
    if args.real and args.sim:
        raise OptionError("--real cannot be used with --sim.")
    if args.check:
        return run_async(check_lessons(selected, real_processes=args.real))
    if args.export is not None:
        return _export_lessons(selected, args.export, real_processes=args.real)
    if args.real:
        raise OptionError("--real requires --check or --export.")
    _warn_about_progress_file()
    if args.list or (chosen is None and not is_ansi_terminal()):
        return _print_lesson_list(lessons)
    if not is_ansi_terminal():
        message = f"a lesson needs a terminal. To read it in a browser, run `{args.prog} learn --export lessons.html`."
        raise CommandError(message, EXIT_USAGE)
    from cluster.lab.options import DemoOptions
    from masterless.cli.launcher import DemoLauncher

    teaching = args.load_teaching().TalkAndTutorial(
        args.load_beam_adapter, lessons, chosen, simulated=args.sim
    )
    launcher = DemoLauncher(
        options=DemoOptions(seed=SEED),
        appearance=appearance_from_args(args),
        teaching=teaching,
    )
    return launcher.run(Activity.TUTORIAL)


def _warn_about_progress_file() -> None:
    from talk.learn.progress import CompletedLessons

    if error := CompletedLessons().encoding_error:
        warn(f"warning: your progress is neither read nor saved: {error}")


def create_menu(lessons: tuple[Lesson, ...] = ()) -> LessonMenu:
    """Return the list of lessons that the demo shows. By default, it has the bundled lessons."""
    from talk.learn.menu import LessonMenu
    from talk.learn.progress import CompletedLessons

    return LessonMenu(lessons or _load_lessons_and_selection("")[0], CompletedLessons())


def _load_lessons_and_selection(number_or_path: str) -> tuple[tuple[Lesson, ...], Lesson | None]:
    """Return the available lessons and the lesson that `number_or_path` selects.

    The second value is None if the argument doesn't select a single lesson.
    """
    from talk.deck.model import DeckError
    from talk.learn.lesson import BUNDLED, open_lessons

    path = Path(number_or_path) if number_or_path and not number_or_path.isdecimal() else BUNDLED
    if not os.path.exists(path):
        message = (
            f"there is no lesson or file named {number_or_path!r}. Use --list to see the lessons."
        )
        raise CommandError(message, EXIT_USAGE)
    try:
        lessons = open_lessons(path)
    except DeckError as error:
        raise CommandError(str(error), EXIT_USAGE) from None
    if not number_or_path.isdecimal():
        return lessons, None if path.is_dir() else lessons[0]
    chosen = next(
        (each for each in lessons if str(each.number) == number_or_path.lstrip("0")), None
    )
    if chosen is None:
        message = f"there is no lesson {number_or_path}. Choose a lesson from 1 to {len(lessons)}."
        raise CommandError(message, EXIT_USAGE)
    return lessons, chosen


def _print_lesson_list(lessons: tuple[Lesson, ...]) -> ExitStatus:
    from talk.learn.progress import CompletedLessons

    completed, width = CompletedLessons().names, max(len(each.title) for each in lessons)
    for lesson in lessons:
        mark = "✓" if lesson.progress_id in completed else " "
        say(
            f"{mark} {lesson.number:>{len(str(len(lessons)))}}  {lesson.title:<{width}}  {lesson.terms}".rstrip()
        )
    return EXIT_OK


def _create_backend(lesson: Lesson, *, real_processes: bool) -> LessonBackend:
    from talk.learn.backends import SimulatedLessonBackend
    from talk.learn.live import LiveLessonBackend

    is_real = real_processes and not lesson.needs_simulator
    return LiveLessonBackend(SEED) if is_real else SimulatedLessonBackend(SEED)


async def check_lessons(lessons: tuple[Lesson, ...], *, real_processes: bool) -> ExitStatus:
    """Run the lessons and print their reports. Return the exit status."""
    from talk.learn.check import format_step_results, has_passed, run_lesson

    passed = 0
    for lesson in lessons:
        backend = _create_backend(lesson, real_processes=real_processes)
        state = await run_lesson(lesson, backend)
        passed += has_passed(state)
        print_streaming_line("\n".join((*format_step_results(state), "")))
    say(f"{passed} of {len(lessons)} passed on {'real' if real_processes else 'simulated'} nodes.")
    return EXIT_OK if passed == len(lessons) else EXIT_FAILURE


def _export_lessons(lessons: tuple[Lesson, ...], path: Path, *, real_processes: bool) -> ExitStatus:
    from cluster.util.output_files import PAGE
    from masterless.cli.commands.talk_files import check_output, write_output_file

    if path.suffix.lower() not in (".html", ".htm"):
        raise CommandError(f"cannot export to {path}: the name must end in .html.", EXIT_USAGE)
    if not os.path.isdir(path.parent):
        raise CommandError(f"cannot export to {path}: the directory does not exist.", EXIT_USAGE)
    check_output(path, PAGE)

    async def export() -> int:
        write_output_file(
            path, await record_lessons_as_html(lessons, real_processes=real_processes), PAGE
        )
        say(f"Wrote {path}.")
        return EXIT_OK

    return run_async(export())


async def record_lessons_as_html(lessons: Iterable[Lesson], *, real_processes: bool) -> str:
    """Record the lessons, and return the web page. Raise `CommandError` if a lesson fails."""
    from talk.learn.check import format_step_results, has_passed
    from talk.learn.export import render_lessons_html
    from talk.learn.recorder import RecordedLesson, SvgRowStore, record_lesson

    library, recorded = SvgRowStore(), list[RecordedLesson]()
    for lesson in lessons:
        print_streaming_line(f"Recording lesson {lesson.number}: {lesson.title}")
        backend = _create_backend(lesson, real_processes=real_processes)
        recorded.append(await record_lesson(lesson, backend, library, SEED))
        if not has_passed(recorded[-1].state):
            print_streaming_line("\n".join(format_step_results(recorded[-1].state)))
            message = f"lesson {lesson.number} failed its check, so nothing was written."
            raise CommandError(message, EXIT_FAILURE)
    return render_lessons_html(recorded, library, real_processes=real_processes)
