"""The commands `help` and `completion`: the manuals in the terminal, and what Tab completes."""

from __future__ import annotations

import argparse
import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any, ClassVar, Final

from tui.cli.argument_types import address, new_file, new_folder
from tui.cli.errors import FINE, WRONG_CALL, CommandError
from tui.cli.output import say
from tui.cli.parser import Commands, closest
from tui.names import SCREEN_TITLES, TAB_DIGITS

ROOT: Final = Path(__file__).resolve().parents[2]
PACKAGES: Final = ("cluster", "tui", "talk")
INSTALLED_DOCS: Final = Path(__file__).with_name("manual")
"""The folder into which the build copies docs/."""
WIDTH_MAX: Final = 100
SHELLS: Final = ("bash", "zsh", "fish")
LINK: Final = r"\[([^\]]*)\]\((?![a-z]+://)([^)#]*)(?:#[^)]*)?\)"
"""To another page, or within one."""
HELP_ENDS: Final = (
    "Without an argument, lists all commands and pages. `help terms` lists the glossary."
)
GLOSSARY: Final = ("terms", "glossary")
"""The words that list all terms."""
COMPLETION_ENDS: Final = """\
bash, in ~/.bashrc:                   eval "$({0} completion bash)"
zsh, in ~/.zshrc, after compinit:     eval "$({0} completion zsh)"
fish, in ~/.config/fish/config.fish:  {0} completion fish | source
"""


BASH_WORDS: Final = """
# bash ends a word at a colon, and an address has one.
FUNCTION_words() {
    local -a words=()
    local word last= i
    for ((i = 0; i <= COMP_CWORD; i++)); do
        word=${COMP_WORDS[i]}
        if [[ $last == *: || $word == :* ]]; then
            words[${#words[@]} - 1]+=$word
        else
            words+=("$word")
        fi
        last=$word
    done
    COMP_CWORD=$((${#words[@]} - 1))
    COMP_WORDS=("${words[@]}")
    word=${words[COMP_CWORD]}
    FUNCTION "$1" "$word" "$3"
    [[ $word != *:* ]] || COMPREPLY=("${COMPREPLY[@]#"${word%:*}:"}")
}
"""  # verbatim


def add(words: Commands) -> None:
    word = words.add(
        "help", show_help, "show a manual page, a command's options, or a term's definition"
    )
    word.add_argument("word", nargs="?", metavar="PAGE|COMMAND|TERM", help="the topic to show")
    word.add_argument("rest", nargs="*", help=argparse.SUPPRESS)  # A term can have several words.
    word.epilog = HELP_ENDS
    word.set_defaults(commands=words)

    word = words.add("completion", completion, "have Tab complete commands, options and addresses")
    word.add_argument(
        "shell", choices=(*SHELLS, "addresses"), metavar="SHELL", help=", ".join(SHELLS)
    )
    word.epilog = COMPLETION_ENDS.format(called_from_anywhere())
    word.formatter_class = argparse.RawDescriptionHelpFormatter
    word.set_defaults(commands=words)


# --- pages -----------------------------------------------------------------------------------------


def pages() -> dict[str, Path]:
    """The manual's pages by name: files in capitals beside the code, and the files in docs/."""
    found = (path for package in PACKAGES for path in (ROOT / package).rglob("[A-Z]*.md"))
    beside_code = [path for path in sorted(found) if path.stem.isupper()]
    docs = INSTALLED_DOCS if INSTALLED_DOCS.is_dir() else ROOT / "docs"
    return {path.stem.lower(): path for path in (*beside_code, *sorted(docs.glob("*.md")))}


def show_help(args: argparse.Namespace) -> int:
    from tui.terms import TERM_NAMES

    commands: Commands = args.commands
    if args.word is None:
        say(commands.top.format_help())
        say(f"pages, each shown by `{args.prog} help PAGE`:")
        for name, path in pages().items():
            with path.open(encoding="utf-8") as page:
                title = page.readline().strip("# \n")
            say(f"  {name:<20}{title}")
        say(
            f"\n`{args.prog} help TERM` defines a term such as quorum. `{args.prog} help terms` lists them."
        )
        return FINE
    asked = " ".join((args.word, *getattr(args, "rest", ())))
    name = asked.lower()
    if name in pages():
        also = f"\n`{args.prog} {name} --help` lists what the command takes.\n"
        text = pages()[name].read_text(encoding="utf-8") + (
            also if name in commands.parsers else ""
        )
        show_page(text, args.prog)
    elif name in commands.parsers:
        say(commands.parsers[name].format_help().rstrip())
        if name in TERM_NAMES:
            say(f"\n{_glossary_text(name, args.prog, ())}")
    else:
        say(_glossary_text(asked, args.prog, (*pages(), *commands.parsers)))
    return FINE


def _glossary_text(word: str, prog: str, other_topics: Iterable[str]) -> str:
    """Return the definition of a term, or the list of terms. Raise `CommandError` for an unknown word."""
    from textwrap import fill

    from tui.terms import TERM_NAMES, look_up, suggest

    if word.lower() in GLOSSARY:
        return fill(f"Terms, each shown by `{prog} help TERM`: {', '.join(TERM_NAMES)}.", 79)
    term = look_up(word)
    if term is None:
        similar = suggest(word)
        advice = (
            closest(word, (*similar, *other_topics))
            or (f"did you mean {similar[0]}?" if similar else "")
            or f"`{prog} help` lists all topics"
        )
        raise CommandError(f"there is no page, command or term {word!r}; {advice}", WRONG_CALL)
    paragraphs = [fill(text, 79) for text in (term.definition, term.application) if text]
    references = [f"See also: {', '.join(term.related)}"]
    if term.screen is not None:
        references.append(f"Dashboard: tab {TAB_DIGITS[term.screen]}, {SCREEN_TITLES[term.screen]}")
    if term.page:
        references.append(f"Manual: {prog} help {term.page}")
    return "\n\n".join((term.name, *paragraphs, "\n".join(references)))


def show_page(text: str, prog: str) -> None:
    """Markdown, a screen at a time where that is possible."""
    from contextlib import nullcontext

    from rich.console import Console, ConsoleOptions, RenderResult
    from rich.markdown import CodeBlock, Markdown
    from rich.segment import Segment

    from tui.terminal import can_draw

    class WholeLines(CodeBlock):
        """Commands, which are copied: the terminal may wrap them, and nothing else."""

        def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
            style = console.get_style("markdown.code_block")
            for line in str(self.text).rstrip().split("\n"):
                yield Segment(f" {line}", style)
                yield Segment.line()

    class Page(Markdown):
        elements: ClassVar = {**Markdown.elements, "fence": WholeLines, "code_block": WholeLines}

    console = Console(no_color=None if can_draw() else True)
    console.width = min(console.width, WIDTH_MAX)
    os.environ.setdefault("LESS", "-RFX")  # colours are shown, and a page that fits needs no key
    page = Page(as_called(text, prog), hyperlinks=False)
    with console.pager(styles=True) if can_draw() else nullcontext():
        console.print(page, crop=False)


def as_called(text: str, prog: str) -> str:
    """A page as it reads in a terminal: links lead to other pages, commands are called as here."""

    def follow(link: re.Match[str]) -> str:
        name = Path(link[2]).stem.lower()
        return f"{link[1]} (`{prog} help {name}`)" if name in pages() else link[1]

    return re.sub(LINK, follow, text).replace("./demo.sh", prog)


# --- completion ------------------------------------------------------------------------------------


def called_from_anywhere() -> str:
    """This command as shells find it from every folder."""
    script = str(ROOT / "demo.sh")
    if "MASTERLESS_PROG" not in os.environ:
        return "masterless"
    return script if re.fullmatch(r"[\w./-]+", script) else f"'{script}'"


def completion(args: argparse.Namespace) -> int:
    if args.shell == "addresses":
        say("\n".join(known_addresses()))
        return FINE
    import shtab

    from tui.terms import TERM_NAMES

    commands: Commands = args.commands
    called = called_from_anywhere()
    commands.top.prog = os.path.basename(called.strip("'"))
    addresses = shtab.cmd(f"{called} completion addresses 2>/dev/null")
    for parser in commands.parsers.values():
        _mark(parser._actions, addresses)
    for action in commands.parsers["help"]._actions:
        if action.dest == "word":
            action.choices = [*pages(), *commands.parsers, *(t for t in TERM_NAMES if " " not in t)]
    script = shtab.complete(commands.top, args.shell)
    say(_with_whole_words(script) if args.shell == "bash" else script)
    return FINE


def _with_whole_words(script: str) -> str:
    """shtab's function for bash, called with the words that a user sees."""
    registration = "complete -o bashdefault -F "  # verbatim
    functions, registered, name = script.rstrip().rpartition(registration)
    function, _, command = name.partition(" ")
    around = BASH_WORDS.replace("FUNCTION", function)
    return f"{functions.rstrip()}\n{around}\n{registered}{function}_words {command}"


def _mark(actions: Iterable[Any], addresses: object) -> None:
    """Tell shtab what an argument is, by what reads it or by what help calls it."""
    import shtab

    for action in actions:
        if isinstance(action, argparse._SubParsersAction):
            for parser in action.choices.values():
                _mark(parser._actions, addresses)
        elif action.type is address:
            action.complete = addresses
        elif action.type in (Path, new_file) or str(action.metavar).startswith("FILE"):
            action.complete = shtab.FILE
        elif action.type is new_folder or action.metavar == "DIR":
            action.complete = shtab.DIRECTORY


def known_addresses() -> list[str]:
    """Names in the settings, and windows of clusters that `demo` and `up` run on this machine."""
    from cluster.lab.directory import running_windows
    from tui.cli.settings import settings

    try:
        names = list(settings().clusters)
    except CommandError:
        names = []
    return [*names, *running_windows()]
