"""The `help` command, which shows the manual in a terminal, and the `completion` command."""

from __future__ import annotations

import argparse
import os
import posixpath
import re
from collections.abc import Iterable
from itertools import groupby
from pathlib import Path
from typing import Any, ClassVar, Final

from cluster.observe.view.screen_names import SCREEN_TITLES, TAB_DIGITS
from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import ADDRESS_TYPES, parse_output_directory, parse_output_file
from masterless.cli.errors import EXIT_OK, EXIT_USAGE, CommandError
from masterless.cli.output import say
from masterless.cli.parser import Commands, suggest_closest
from masterless.cli.text.help_layout import format_entry, wrap_to_terminal
from tui.help import manual_pages
from tui.help.code_index import finding_names, finding_spellings, refers_to
from tui.help.manual_pages import (
    INDEX,
    ROOT,
    find_section,
    full_names_by_short_name,
    manual_directory,
    name_program,
    page_address,
    page_files,
    pages_named,
    parse_index,
    resolve_link_path,
    resolve_page_link,
    section_anchors,
    similar_pages,
)
from tui.help.manual_pages import PACKAGES as PACKAGES
from tui.help.manual_search import SearchResult, error_codes, look_up_error, search_manual

WIDTH_MAX: Final = 100
SEARCH_RESULTS_MAX: Final = 8
TOPIC_CHARACTERS_MAX: Final = 300
"""The longest text that `help` searches for. Each word takes another pass over the manual."""
SHELLS: Final = ("bash", "zsh", "fish")
LINK: Final = r"(!?)\[([^\]]*)\]\((?![a-z]+://)([^)#]*)(?:#([^)]*))?\)"
"""A relative Markdown link or image. The groups are the image mark, the text, the path and the anchor."""
_PAGE_LIKE: Final = re.compile(r"\w+(?:[-/#]\w+)+")
"""The form of a page's address, which a code such as `data-lost` has too."""
_CODE_BLOCK: Final = r"(?ms:^```.*?^```)"
HELP_ENDS: Final = (
    "Without an argument, `help` lists all commands and pages. `help terms` lists all terms. "
    "`help CODE`, `help SUBCODE` and `help CODE/SUBCODE` explain a finding of `status`. `help codes` "
    "lists all codes, and `help codes SYSTEM` lists the findings for an external system, such as redis. "
    "For any other text, `help` searches the manual."
)
GLOSSARY: Final = ("terms", "glossary")
"""The words that list all terms."""
CODE_LISTS: Final = ("codes", "subcodes")
"""The words that list the codes of `status` with their subcodes."""
_CODE_SIMILARITY_MIN: Final = 0.85
"""The similarity to a code, from 0 to 1, at which search results start with a suggestion."""
_TOPIC_SIMILARITY_MIN: Final = 0.8
"""The similarity to a code or a term at which an unknown name gets a suggestion instead of a search."""
COMPLETION_ENDS: Final = """\
To enable completion, add these lines to the startup file of your shell.

bash, in ~/.bashrc:                   eval "$({0} completion bash)"
zsh, in ~/.zshrc:                     autoload -Uz compinit && compinit
                                      eval "$({0} completion zsh)"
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
"""


def add_help_commands(commands: Commands) -> None:
    command = commands.add(
        "help", show_help, "Show a manual page, or explain a command, a term or a status code"
    )
    command.add_argument(
        "word",
        nargs="?",
        metavar="PAGE|COMMAND|TERM|CODE",
        help="Manual page, command, term or status code to show",
    )
    command.add_argument(
        "rest", nargs="*", help=argparse.SUPPRESS
    )  # A term can have several words.
    command.epilog, command.takes_any_text = HELP_ENDS, True
    command.set_defaults(commands=commands)

    command = commands.add(
        "completion", completion_command, "Print a shell script that enables tab completion"
    )
    command.add_argument(
        "shell",
        choices=(*SHELLS, "addresses"),
        metavar="SHELL",
        help="Shell to print the script for: bash, zsh or fish",
    )
    command.epilog = COMPLETION_ENDS.format(absolute_command_line())
    command.formatter_class = argparse.RawDescriptionHelpFormatter
    command.set_defaults(commands=commands)


# --- pages -----------------------------------------------------------------------------------------


def show_help(args: argparse.Namespace) -> ExitStatus:
    """Show the help for a topic.

    If the name matches several topics, use the first match in this order: the name of a manual
    page, a command, the exact name of a glossary term, the last part of a manual page's name, and
    any other spelling of a glossary term. If no topic matches, search the manual. An address with
    an anchor shows only that section. If the name is also a code, its explanation follows the
    topic, or precedes the search results.
    """
    from tui.help.terms import TERM_NAMES, look_up

    commands: Commands = args.commands
    if args.word is None:
        _list_topics(commands, args.prog)
        return EXIT_OK
    topic = " ".join((args.word, *getattr(args, "rest", ())))
    if len(topic) > TOPIC_CHARACTERS_MAX:
        message = f"the text is longer than {TOPIC_CHARACTERS_MAX} characters; search for a few of its words"
        raise CommandError(message, EXIT_USAGE)
    name = topic.lower()
    if code_list := _code_list_text(name, args.prog):
        say(code_list)
        return EXIT_OK
    written_address = re.sub(r"^(?:\./)?docs/|\.md(?=#|$)", "", name)
    page, _, anchor = written_address.partition("#")
    path = page_files().get(page)
    stems = full_names_by_short_name()
    error_entries = look_up_error(name)
    finding = _finding_text(name, args.prog)
    if anchor and (pages := pages_named(page)):
        _show_section(pages, anchor, args.prog)
    elif path is not None:
        note = f"\nRun `{args.prog} {name} --help` for the options of the command.\n"
        _show_manual_file(path, args.prog, note if name in commands.parsers else "")
    elif name in commands.parsers:
        _show_command(name, commands, args.prog)
    elif name in stems and name not in (*GLOSSARY, *TERM_NAMES):
        term = look_up(name)
        note = f"\nRun `{args.prog} help {term.name}` for a short definition.\n" if term else ""
        _show_manual_file(page_files()[stems[name]], args.prog, note)
    elif name in GLOSSARY or (not name.startswith("-") and look_up(name)):
        say(_glossary_text(topic, args.prog, ()))
    elif found := _search_text(topic, args.prog, finding, error_entries):
        say(found)
        return EXIT_OK
    elif _PAGE_LIKE.fullmatch(written_address):
        say(_unknown_page_text(written_address, args.prog))
    else:
        codes = (*finding_spellings(), *error_codes())
        say(_glossary_text(topic, args.prog, (*page_files(), *stems, *commands.parsers, *codes)))
    _show_codes_after_topic(name, args.prog, finding, error_entries)
    return EXIT_OK


def _show_section(pages: list[str], anchor: str, prog: str) -> None:
    """Show a section of the first of `pages` that has it. Raise `CommandError` if none has it."""
    addresses: list[str] = []
    for page in pages:
        markdown = page_files()[page].read_text(encoding="utf-8")
        if section := find_section(markdown, anchor):
            show_page(f"{section}\n\nRun `{prog} help {page}` for the whole page.", prog, page)
            return
        addresses += [page, *(page_address(page, each) for each in section_anchors(markdown))]
    message = f"there is no section {anchor!r} in {' or '.join(pages)}. `{prog} help` accepts:"
    raise CommandError("\n  ".join((message, *addresses)), EXIT_USAGE)


def _unknown_page_text(address: str, prog: str) -> str:
    """Return the search results for the words of an address that names no page. Raise `CommandError`
    if a code, a term or a page has a similar name, or if the search finds nothing.
    """
    from difflib import get_close_matches

    from tui.help.terms import TERM_NAMES

    page = address.partition("#")[0]
    unknown = f"no help topic matches {address!r}"
    listing = f"`{prog} help` lists the pages."
    topics = (*finding_spellings(), *error_codes(), *TERM_NAMES)
    similar = get_close_matches(page, topics, 1, _TOPIC_SIMILARITY_MIN) or similar_pages(page)
    if similar:
        raise CommandError(f"{unknown}; did you mean {' or '.join(similar)}? {listing}", EXIT_USAGE)
    for part in dict.fromkeys((address, posixpath.basename(address))):
        words = re.sub(r"[-/#]", " ", part)
        if results := _format_search_results(words, prog, []):
            note = f'No page is named {page}. {listing} These sections match "{words}":'
            return f"{wrap_to_terminal(note)}\n\n{results}"
    raise CommandError(f"{unknown}; {listing}", EXIT_USAGE)


def _show_command(name: str, commands: Commands, prog: str) -> None:
    """Show the options of a command, and the term and the pages that have its name."""
    from tui.help.terms import TERM_NAMES

    say(commands.parsers[name].format_help().rstrip())
    if name in TERM_NAMES:
        say(f"\n{_glossary_text(name, prog, ())}")
    for related in page_files():
        if related.rpartition("/")[2] == name:
            say(f"\nManual: {prog} help {related}")


def _show_codes_after_topic(
    name: str, prog: str, finding: str, error_entries: list[SearchResult]
) -> None:
    if finding:
        say(f"\n{wrap_to_terminal(f'In the output of `status`, {name} also names a finding:')}")
        say(f"\n{finding}")
    for entry in error_entries:
        say(f"\n{_format_result(entry, prog)}")


def _code_list_text(name: str, prog: str) -> str:
    """Return the text of `help codes [SYSTEM]`, or an empty string for any other topic."""
    word, _, system = name.partition(" ")
    if word not in CODE_LISTS or " " in system:
        return ""
    from masterless.cli.text.codes import list_codes, list_system_findings

    return list_system_findings(system) if system else list_codes(prog)


def _finding_text(name: str, prog: str) -> str:
    """Return the explanation of a code or a subcode, or an empty string for any other name."""
    if not any(refers_to(name, each) for each in finding_names()):
        return ""
    from masterless.cli.text.codes import explain

    return explain(name, prog)


def _search_text(topic: str, prog: str, finding: str, error_entries: list[SearchResult]) -> str:
    """Return the explanation `finding` and the search results, or an empty string if there is neither.

    A code with a hyphen or a slash isn't searched for, because it isn't also an ordinary word.
    """
    looks_like_code = re.fullmatch(r"\w+[-/]\S+", topic) is not None
    if finding and looks_like_code:
        return "\n\n".join((finding, *(_format_result(each, prog) for each in error_entries)))
    results = _format_search_results(topic, prog, error_entries)
    if results and looks_like_code:
        return "\n\n".join((*_suggest_code(topic, prog), results))
    return "\n\n".join(filter(None, (finding, results)))


def _suggest_code(topic: str, prog: str) -> list[str]:
    """Return a sentence about the code that `topic` might be a misspelling of, if there is one."""
    from difflib import get_close_matches

    similar = get_close_matches(topic.lower(), finding_spellings(), 1, _CODE_SIMILARITY_MIN)
    return [wrap_to_terminal(f"Did you mean `{prog} help {code}`?") for code in similar]


def _list_topics(commands: Commands, prog: str) -> None:
    """List the commands and the pages by name. Only the guide's pages get a line each."""
    say(wrap_to_terminal(f"Run `{prog} help NAME` to read a page or the options of a command."))
    index = page_files().get(INDEX)
    listed = parse_index(index.read_text(encoding="utf-8")) if index else []
    for (part, topic), entries in groupby(listed, lambda entry: (entry.part, entry.topic)):
        titles = {manual_pages.page_name(entry.path): entry.title for entry in entries}
        say(f"\n{wrap_to_terminal(f'{part}: {topic}')}")
        if part == listed[0].part:
            width = max(map(len, titles)) + 2
            say("\n".join(format_entry(name, title, width) for name, title in titles.items()))
        else:
            say(wrap_to_terminal(", ".join(titles), "  "))
    say(f"\n{wrap_to_terminal(f'Commands (`{prog} --help` describes them):')}")
    say(wrap_to_terminal(", ".join(sorted(commands.parsers)), "  "))
    terms = f"Run `{prog} help TERM` to define a term such as quorum, or `{prog} help terms` to list the terms."
    terms += f" Run `{prog} help CODE` to explain a code of `status`, or `{prog} help codes` to list the codes."
    terms += " Any other text is searched for in the manual."
    say(f"\n{wrap_to_terminal(terms)}")


def _show_manual_file(path: Path, prog: str, footer: str = "") -> None:
    name = next(name for name, file in page_files().items() if file == path)
    show_page(path.read_text(encoding="utf-8") + footer, prog, name)


def _format_result(result: SearchResult, prog: str) -> str:
    title = wrap_to_terminal(f"{result.heading} ({prog} help {result.address})")
    return f"{title}\n{format_entry('', result.excerpt, 2)}"


def _format_search_results(query: str, prog: str, error_entries: list[SearchResult]) -> str:
    """List `error_entries`, and then the other sections that mention `query`. Return an empty string
    if there is nothing to list.
    """
    listed = {(entry.page, entry.heading) for entry in error_entries}
    results = [
        each for each in search_manual(query, prog) if (each.page, each.heading) not in listed
    ]
    shown = error_entries + results[:SEARCH_RESULTS_MAX]
    entries = [_format_result(each, prog) for each in shown]
    if len(results) > SEARCH_RESULTS_MAX:
        more = f"Showing {SEARCH_RESULTS_MAX} of {len(results)} sections. Add a word to narrow the search."
        entries.append(wrap_to_terminal(more))
    return "\n\n".join(entries)


def _glossary_text(word: str, prog: str, other_topics: Iterable[str]) -> str:
    """Return the definition of a term, or the list of terms. Raise `CommandError` for an unknown word."""
    from tui.help.terms import TERM_NAMES, look_up, suggest_similar_terms

    if word.lower() in GLOSSARY:
        return wrap_to_terminal(
            f"Terms, each shown by `{prog} help TERM`: {', '.join(TERM_NAMES)}."
        )
    term = look_up(word)
    if term is None:
        similar = suggest_similar_terms(word)
        advice = (
            suggest_closest(word, (*similar, *other_topics))
            or (f"did you mean {similar[0]}?" if similar else "")
            or f"`{prog} help` lists all topics"
        )
        raise CommandError(f"no help topic matches {word!r}; {advice}", EXIT_USAGE)
    paragraphs = [wrap_to_terminal(text) for text in (term.definition, term.application) if text]
    references = [f"See also: {', '.join(term.related)}"]
    if term.screen is not None:
        references.append(f"Dashboard: tab {TAB_DIGITS[term.screen]}, {SCREEN_TITLES[term.screen]}")
    if term.page:
        references.append(f"Manual: {prog} help {term.page}")
    return "\n\n".join((term.name, *paragraphs, "\n".join(map(wrap_to_terminal, references))))


def show_page(markdown: str, prog: str, page_name: str = "") -> None:
    """Render the Markdown of the page `page_name`, through a pager if the output is a terminal."""
    from contextlib import nullcontext

    from rich.console import Console, ConsoleOptions, RenderResult
    from rich.markdown import CodeBlock, Markdown, TableElement
    from rich.segment import Segment
    from rich.table import Table
    from rich.text import Text

    from tui.terminal import is_ansi_terminal

    class WholeLines(CodeBlock):
        """A code block without inserted line breaks, so that its commands can be copied."""

        def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
            style = console.get_style("markdown.code_block")
            for line in str(self.text).rstrip().split("\n"):
                yield Segment(f" {line}", style)
                yield Segment.line()

    class WholeWords(TableElement):
        """A table that becomes a list if a column would cut a word, such as a section's address."""

        def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
            (table,) = super().__rich_console__(console, options)
            assert isinstance(table, Table)
            segments = list(console.render(table, options))
            is_cut = any("\N{HORIZONTAL ELLIPSIS}" in segment.text for segment in segments)
            if not (is_cut and self.header and self.header.row and self.body):
                yield from segments
                return
            for row in self.body.rows:
                yield Segment.line()
                for column, cell in zip(self.header.row.cells, row.cells, strict=True):
                    if cell.content:
                        yield Text.assemble((f"{column.content.plain}: ", "bold"), cell.content)

    class Page(Markdown):
        elements: ClassVar = {
            **Markdown.elements,
            "fence": WholeLines,
            "code_block": WholeLines,
            "table_open": WholeWords,
        }

    console = Console(no_color=None if is_ansi_terminal() else True)
    console.width = min(console.width, WIDTH_MAX)
    os.environ.setdefault("LESS", "-RFX")  # Show colors, and exit if the page fits on the screen.
    page = Page(adapt_for_terminal(markdown, prog, page_name), hyperlinks=False)
    with console.pager(styles=True) if is_ansi_terminal() else nullcontext():
        console.print(page, crop=False)


def adapt_for_terminal(text: str, prog: str, page_name: str = "") -> str:
    """Adapt the text of a manual page for display in a terminal. Links become `help` commands or the
    paths of files, and commands start with `prog`. `page_name` is the name of the page.
    """
    linked_files: list[str] = []

    def replace_link(link: re.Match[str]) -> str:
        is_image, label, target, anchor = link.groups()
        if target is None:
            return link[0]  # Code such as `handlers[kind](event)` is not a link.
        if is_image:
            return f"(Image: {label})"
        page = resolve_page_link(page_name, target) if target else page_name
        if page:
            return f"{label} (`{prog} help {page_address(page, anchor)}`)"
        path = posixpath.normpath(f"docs/{resolve_link_path(page_name, target)}")
        linked_files.append(path)
        return label if label.strip("`") == path else f"{label} (`{path}`)"

    text = re.sub(r"^<!--.*?-->$", "", text, flags=re.MULTILINE)
    text = re.sub(f"{_CODE_BLOCK}|{LINK}", replace_link, text)
    return name_program(text, prog, page_name) + _locate_files(linked_files)


def _locate_files(paths: list[str]) -> str:
    """Return the Markdown that says where the files with these paths in the repository are."""
    note = ""
    if any(not path.startswith("docs/") for path in paths):
        note += "\n\nThe paths of the files are relative to a clone of the repository."
    if any(path.startswith("docs/") for path in paths):
        note += f"\n\nThe files of `docs/` are in this directory:\n\n```\n{manual_directory()}\n```"
    return note


# --- completion ------------------------------------------------------------------------------------


def absolute_command_line() -> str:
    """Return the command line that runs this program from any directory."""
    script = str(ROOT / "demo.sh")
    if "MASTERLESS_PROG" not in os.environ:
        return "masterless"
    return script if re.fullmatch(r"[\w./-]+", script) else f"'{script}'"


def completion_command(args: argparse.Namespace) -> ExitStatus:
    if args.shell == "addresses":
        say("\n".join(known_addresses()))
        return EXIT_OK
    import shtab

    from tui.help.terms import TERM_NAMES

    commands: Commands = args.commands
    called = absolute_command_line()
    commands.top.prog = os.path.basename(called.strip("'"))
    addresses = shtab.cmd(f"{called} completion addresses 2>/dev/null")
    for parser in commands.parsers.values():
        _assign_completers(parser._actions, addresses)
    for action in commands.parsers["help"]._actions:
        if action.dest == "word":
            action.choices = [
                *page_files(),
                *commands.parsers,
                *(t for t in TERM_NAMES if " " not in t),
                *CODE_LISTS,
                *(name for name in finding_names() if "/" not in name),
            ]
    script = shtab.complete(commands.top, args.shell)
    say(_patch_colon_completion(script) if args.shell == "bash" else script)
    return EXIT_OK


def _patch_colon_completion(script: str) -> str:
    """Patch the bash completion script that shtab generates, so that HOST:PORT is completed as one
    word. By default, bash splits words at a colon.
    """
    registration = "complete -o bashdefault -F "
    functions, registered, name = script.rstrip().rpartition(registration)
    function, _, command = name.partition(" ")
    around = BASH_WORDS.replace("FUNCTION", function)
    return f"{functions.rstrip()}\n{around}\n{registered}{function}_words {command}"


def _assign_completers(actions: Iterable[Any], address_completer: object) -> None:
    """Set the shtab completer of each argument, based on its type or its metavar."""
    import shtab

    for action in actions:
        if isinstance(action, argparse._SubParsersAction):
            for parser in action.choices.values():
                _assign_completers(parser._actions, address_completer)
        elif action.type in ADDRESS_TYPES:
            action.complete = address_completer
        elif action.type in (Path, parse_output_file) or str(action.metavar).startswith("FILE"):
            action.complete = shtab.FILE
        elif action.type is parse_output_directory or action.metavar == "DIR":
            action.complete = shtab.DIRECTORY


def known_addresses() -> list[str]:
    """Return the cluster names in the settings, and the HTTP addresses of local clusters."""
    from cluster.lab.directory import running_http_addresses
    from masterless.cli.settings import configured_clusters

    try:
        names = list(configured_clusters())
    except CommandError:
        names = []
    return [*names, *running_http_addresses()]
