"""The argument parser and the registry of commands.

A command module has a function such as `add_kv_command`. For each command, that function calls
`commands.add(name, run, help)` and adds arguments to the returned parser. `run(args)` returns an
exit status or raises `CommandError`. To keep `--help` fast, a command module imports heavy modules
only inside `run`. `masterless/__init__.py` lists the command modules.

No option is silently ignored. If only some uses of a command read an option, the command either
declares that with `Parser.limit_options`, or raises `OptionError` for the other uses.
"""

from __future__ import annotations

import argparse
import re
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple, Never

from cluster.observe.polling.registry import contains_secret, describe_secret_in_address
from cluster.util.errors import ExitStatus
from cluster.util.option_parser import OptionParser
from masterless.cli.errors import EXIT_FAILURE, EXIT_UNREACHABLE, EXIT_USAGE
from masterless.cli.output import warn

CommandHandler = Callable[[argparse.Namespace], int]
_WORD_SIMILARITY_MIN: Final = 0.6
_OPTION_SIMILARITY_MIN: Final = 0.8
"""Similarity from which an option counts as misspelled. All options share their two hyphens, and many
share a word, although their meanings differ.
"""


def suggest_closest(word: str, candidates: Iterable[str]) -> str:
    """Return a "did you mean" suggestion for a misspelled word, or an empty string if nothing is
    similar.
    """
    from difflib import get_close_matches

    by_lowercase = {candidate.lower(): candidate for candidate in candidates}
    cutoff = _OPTION_SIMILARITY_MIN if word.startswith("--") else _WORD_SIMILARITY_MIN
    matches = get_close_matches(word.lower(), by_lowercase, 1, cutoff)
    return f"did you mean {by_lowercase[matches[0]]}?" if matches else ""


DESTRUCTIVE_WORDS: Final = frozenset(
    ("forget", "drain", "delete", "close", "cancel", "--accept-loss", "--yes", "--restored")
) | frozenset(("fault", "cut", "split", "lose", "loss", "slow", "delay"))
"""Commands and options that can harm a cluster. They are never suggested for another word."""
COMMAND_FOR_WORD: Final = {
    "attach": "inspect",
    "connect": "inspect",
    "dashboard": "demo",
    "deck": "talk",
    "docs": "help",
    "get": "kv get",
    "heal": "fault heal",
    "health": "status",
    "keys": "kv list",
    "lesson": "learn",
    "lessons": "learn",
    "manual": "help",
    "present": "talk",
    "presentation": "talk",
    "put": "kv put",
    "set": "kv put",
    "slide": "talk",
    "slides": "talk",
    "tour": "demo --tour",
    "tutorial": "learn",
    "version": "--version",
}
"""Suggestions for words that users expect to be commands."""


def _suggest_harmless(word: str, candidates: Iterable[str]) -> str:
    return suggest_closest(word, (each for each in candidates if each not in DESTRUCTIVE_WORDS))


class UsageError(SystemExit):
    """The arguments are invalid. `prog` is the command whose help explains them, and `advice` has
    further lines, so that a command to paste is alone on its line.
    """

    def __init__(self, prog: str, message: str, advice: Sequence[str] = ()) -> None:
        super().__init__(EXIT_USAGE)
        self.prog = prog
        self.message = message
        self.advice = advice


def report_usage_error(prog: str, message: str, advice: Sequence[str] = ()) -> ExitStatus:
    """Print an error that points to the help of the command `prog`, and return the exit status."""
    warn(f"{prog}: {message.removesuffix('.')} (see {prog} --help)")
    warn("\n".join(advice))
    return EXIT_USAGE


FREE: Final = "\0"
"""Prefix that stops arguments after `--` from being parsed as options. A real argument can't
contain it.
"""


class _PositionalAlias(argparse.Action):
    """An option that supplies the first positional argument. `Parser` moves the option's value there
    before it parses the arguments, so this action runs only if the option is repeated.
    """

    def __call__(self, *_arguments: Any, **_keywords: Any) -> Never:
        raise argparse.ArgumentError(self, "cannot be specified more than once")


class _OptionLimit(NamedTuple):
    """The condition under which an option has an effect."""

    action: argparse.Action
    applies: Callable[[argparse.Namespace], object]
    condition: str
    """The end of the phrase "it applies only", such as "with --check"."""


class Parser(OptionParser):
    """An argument parser that reports an error in one line, without the usage text."""

    takes_any_text = False
    """Whether an unknown option counts as a positional argument."""
    command_for_word: Mapping[str, str] = {}
    """Suggestions for words that users expect to be subcommands."""
    extra_argument_advice = ""
    """The sentence that follows the error for an unexpected positional argument."""
    _positional_alias: argparse.Action | None = None
    _mixes = False
    _arguments: tuple[str, ...] = ()
    """The arguments that are being parsed."""
    _limits: tuple[_OptionLimit, ...] = ()
    _given: Mapping[argparse.Action, frozenset[tuple[str, ...]]] = {}
    """The different arguments that each action has received, even if those equal the default."""

    def add_flag(self, option: str, help_text: str) -> None:
        """Add an option that takes no value and is off by default."""
        self.add_argument(option, action="store_true", help=help_text)

    def group_options(self, groups: Mapping[str, Sequence[str]]) -> None:
        """List options under headings in the help. The options must have been added."""
        for title, options in groups.items():
            group = self.add_argument_group(title)
            for option in options:
                action = self._option_string_actions[option]
                self._optionals._group_actions.remove(action)
                group._group_actions.append(action)

    def limit_options(
        self,
        options: Iterable[str],
        condition: str,
        applies: Callable[[argparse.Namespace], object],
    ) -> None:
        """Declare that `options`, which must have been added, have an effect only if `applies` is
        true for the parsed arguments. Otherwise, each one causes a warning that it "applies only"
        under `condition`. The command still runs, because scripts might pass such options.
        """
        actions = (self._option_string_actions[option] for option in options)
        self._limits += tuple(_OptionLimit(action, applies, condition) for action in actions)

    def reserve_failure_status(
        self,
        applies: Callable[[argparse.Namespace], object] = lambda _: True,
        error_status: ExitStatus = EXIT_UNREACHABLE,
    ) -> None:
        """Declare that exit status 1 is a result, such as a missing key, if `applies` is true for the
        parsed arguments. An error that would exit with 1 then exits with `error_status`.
        """

        def choose_error_status(args: argparse.Namespace) -> ExitStatus:
            return error_status if applies(args) else EXIT_FAILURE

        self.set_defaults(error_status=choose_error_status)

    def _ignored_option_warnings(self, parsed: argparse.Namespace) -> list[str]:
        """Return a warning for each given option that has no effect. Report a usage error if such an
        option might have taken the positional arguments, because the wrong action would then run.
        """
        warnings: list[str] = []
        for action, applies, condition in self._limits:
            if action not in self._given or applies(parsed):
                continue
            option = action.option_strings[0]
            if action.nargs == argparse.ONE_OR_MORE and self._has_taken_positional(action, parsed):
                self.error(
                    f"{option} applies only {condition}. It takes all the words that follow it, so "
                    "put it after the other arguments"
                )
            warnings.append(f"warning: {option} is ignored, because it applies only {condition}.")
        for action, values in self._given.items():
            if action.option_strings and len(values) > 1 and type(action) is argparse._StoreAction:
                option = action.option_strings[0]
                warnings.append(f"warning: {option} is repeated, and only the last one applies.")
        return warnings

    def _has_taken_positional(self, option: argparse.Action, parsed: argparse.Namespace) -> bool:
        """Return whether an option's list has a word that an omitted positional argument accepts."""
        words: list[str] = getattr(parsed, option.dest)
        for positional in self._get_positional_actions():
            is_omitted = getattr(parsed, positional.dest) is None
            if is_omitted and any(word in (positional.choices or ()) for word in words):
                return True
        return False

    def add_positional_alias(self, option: str, help_text: str) -> None:
        """Let `option` supply the first positional argument, which must have been added."""
        positional = self._get_positional_actions()[0]
        self._positional_alias = self.add_argument(
            option,
            action=_PositionalAlias,
            type=positional.type or str,
            default=argparse.SUPPRESS,
            metavar=positional.metavar,
            help=help_text,
        )

    def _can_abbreviate(self, action: argparse.Action) -> bool:
        return action is not self._positional_alias

    def _misspelled_option_hint(self) -> str:
        """Look for a misspelled option in the arguments. Return an error message for the first one,
        or an empty string if there is none.
        """
        known = self._option_string_actions
        for argument in self._arguments:
            option = argument.partition("=")[0]
            is_unknown = option.startswith("--") and not any(n.startswith(option) for n in known)
            if is_unknown and (suggestion := _suggest_harmless(option, known)):
                return f"unknown option {option}; {suggestion}"
        return ""

    def error(self, message: str) -> Never:
        # The value of a misspelt option is taken for a positional argument, which then fails.
        raise UsageError(self.prog, self._misspelled_option_hint() or message)

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        choices = [str(choice) for choice in action.choices or ()]
        if choices and value not in choices:
            suggestion = _suggest_harmless(str(value), choices)
            if expected := self.command_for_word.get(str(value).lower()):
                suggestion = f"did you mean {expected}?"
            if suggestion:
                raise argparse.ArgumentError(action, f"invalid choice {value!r}; {suggestion}")
        super()._check_value(action, value)

    def parse_args(
        self,
        args: Any = None,
        namespace: Any = None,
        *,
        explain: Callable[[], UsageError | None] = lambda: None,
    ) -> Any:
        """Parse the arguments, or report a usage error and exit. If `explain` returns a more
        specific error, that error is reported instead.
        """
        try:
            parsed = super().parse_args(args, namespace)
        except UsageError as error:
            reported = explain() or _hide_secret(error, args or ())
            report_usage_error(reported.prog, reported.message, reported.advice)
            raise
        warn("\n".join(vars(parsed).pop("option_warnings", ())))
        return parsed

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        """Parse the arguments, allowing options between positional arguments. A command rejects
        unknown arguments itself, so that the error points to its own help.
        """
        if self._mixes:
            return super().parse_known_args(args, namespace)
        self._given = {}
        if self._subparsers is not None:
            parsed, unknown = super().parse_known_args(args, namespace)
        else:
            parsed, unknown = self._parse_intermixed(args, namespace)
            parsed.command_prog = self.prog
        if unknown:
            message = f"unrecognized arguments: {' '.join(unknown)}"
            if self.extra_argument_advice and not unknown[0].startswith("-"):
                message += f". {self.extra_argument_advice}"
            self.error(message)
        if warnings := self._ignored_option_warnings(parsed):
            parsed.option_warnings = warnings
        return parsed, []

    def _parse_intermixed(self, args: Any, namespace: Any) -> tuple[Any, list[str]]:
        self._mixes = True
        if self.takes_any_text:
            known = self._option_string_actions
            args = [
                a if "--" in args or any(o.startswith(a) for o in known) else FREE + a for a in args
            ]
        if self._positional_alias is not None:
            args = _move_value_to_front(args, self._positional_alias.option_strings[0])
        self._arguments = tuple(_escape_positionals(args))
        try:
            parsed, unknown = self.parse_known_intermixed_args(_escape_positionals(args), namespace)
        finally:
            self._mixes = False
        self._arguments = tuple(unknown)
        return parsed, [argument.removeprefix(FREE) for argument in unknown]

    def _get_values(self, action: argparse.Action, arg_strings: list[str]) -> Any:
        earlier = self._given.get(action, frozenset())
        self._given = {**self._given, action: earlier | {tuple(arg_strings)}}
        return super()._get_values(action, arg_strings)

    def _get_value(self, action: argparse.Action, arg_string: str) -> Any:
        return super()._get_value(action, arg_string.removeprefix(FREE))


def _hide_secret(error: UsageError, arguments: Sequence[str]) -> UsageError:
    """Replace an error that quotes a URL with a secret, as it does if the URL is in the wrong place."""
    for argument in arguments:
        url = re.sub(r"^--[\w-]+=", "", argument)
        is_quoted = url in error.message or repr(url) in error.message
        if is_quoted and "://" in url and contains_secret(url):
            return UsageError(error.prog, describe_secret_in_address(url))
    return error


def _move_value_to_front(arguments: list[str], option: str) -> list[str]:
    """Turn the value of the first `option` into the first positional argument."""
    for index, argument in enumerate(arguments):
        if argument == "--":
            break
        before, after = arguments[:index], arguments[index + 1 :]
        if argument.startswith(f"{option}="):
            return [FREE + argument.partition("=")[2], *before, *after]
        if argument == option and after and not after[0].startswith("-"):
            return [after[0], *before, *after[1:]]
    return arguments


def _escape_positionals(arguments: list[str]) -> list[str]:
    """Add a marker to each argument after `--`, so that it isn't mistaken for an option.

    The marker is needed because argparse parses in two passes and drops the `--` after the first. A
    doubled `-- --`, which users type as a workaround, counts as a single `--`.
    """
    if "--" not in arguments:
        return arguments
    free = arguments.index("--") + 1
    twice = arguments[free : free + 1] == ["--"] and len(arguments) > free + 1
    return [*arguments[:free], *(FREE + word for word in arguments[free + twice :])]


class Commands:
    """The registry of subcommands. `called` holds the command-line arguments, so that a command
    module can skip slow imports if its command wasn't invoked.
    """

    def __init__(self, root_parser: Parser, arguments: Sequence[str]) -> None:
        self.called = arguments
        self.top = root_parser
        root_parser.command_for_word = COMMAND_FOR_WORD
        self.parsers: dict[str, Parser] = {}
        self._commands: Any = root_parser.add_subparsers(
            title="commands", metavar="COMMAND", required=True, parser_class=Parser
        )

    def add(self, name: str, run: CommandHandler | None, text: str) -> Parser:
        """Register a subcommand with the help `text`, and return its parser. `run` is None if it
        has subcommands of its own.
        """
        description = text[0].upper() + text[1:] + "."
        parser: Parser = self._commands.add_parser(name, help=text, description=description)
        self.parsers[name] = parser
        if run:
            parser.set_defaults(run=run)
        return parser


def run_async(coroutine: Coroutine[Any, Any, int]) -> ExitStatus:
    from cluster.runtime.process import run

    return run(coroutine)


def wait_a_second() -> None:
    import time

    time.sleep(1)
