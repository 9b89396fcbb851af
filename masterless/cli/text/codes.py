"""The text of `help CODE` and `help codes`, from the rules and the adapters' tables of diagnoses."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from typing import Final, Literal, NamedTuple

from cluster.observe.health.order import RULES
from cluster.observe.polling.diagnoses import SHARED, Effect, load_tables
from cluster.values.observer.findings import Severity
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_UNREACHABLE,
    EXIT_UNVERIFIED,
    EXIT_USAGE,
    CommandError,
)
from masterless.cli.text.help_layout import wrap_to_terminal
from masterless.cli.text.status_report import UNANSWERED
from tui.help.code_index import covering_sections, refers_to

Kind = Literal["alarm", "connection failure", "notice"]

_SEVERITIES: Final[dict[Effect, Severity]] = {
    "affected": "critical",
    "at-risk": "warning",
    "none": "info",
}
_EXIT_STATUSES: Final[dict[Kind, str]] = {
    "alarm": f"An alarm makes `status` exit with {EXIT_FAILURE}.",
    "connection failure": f"A connection failure makes `status` exit with {EXIT_UNREACHABLE}.",
    "notice": "A notice doesn't make `status` fail by itself, but missing evidence makes it exit "
    f"with {EXIT_UNVERIFIED}, and `--wait` fails if a recovery outlasts its time limit.",
}
_RULE_WARNING: Final = "A warning is reported as critical while requests fail for any reason."
_ADAPTER_WARNING: Final = (
    "For an external system, a warning is reported as critical while any other alarm is critical, "
    "or while the replicas that remain are outdated."
)
_GENERAL_CHECKS: Final = "General checks"


class Explanation(NamedTuple):
    """The meaning of a code or of one of its subcodes."""

    code: str
    subcode: str
    severity: Severity
    meaning: str
    system: str = ""
    """The title of the adapter's section, or an empty string for a rule."""
    note: str = ""
    """The section's explanation of its composed subcodes."""

    @property
    def name(self) -> str:
        return f"{self.code}/{self.subcode}" if self.subcode else self.code

    @property
    def kind(self) -> Kind:
        if self.code in UNANSWERED:
            return "connection failure"
        return "notice" if self.severity == "info" else "alarm"


@cache
def explanations() -> tuple[Explanation, ...]:
    """Return the explanation of everything that `status` can report."""
    return (*_from_rules(), *_from_connection_failures(), *_from_adapters())


def _from_rules() -> Iterator[Explanation]:
    for rule in RULES:
        if rule.code:
            yield Explanation(rule.code, rule.subcode, rule.severity, rule.description)
        for subcode, meaning in rule.subcodes.items():
            yield Explanation(rule.code, subcode, rule.severity, meaning)


def _from_connection_failures() -> Iterator[Explanation]:
    for code, clause in UNANSWERED.items():
        yield Explanation(code, "", "critical", f"{clause[0].upper()}{clause[1:]}.")


def _from_adapters() -> Iterator[Explanation]:
    own_sections = (section for table in load_tables().values() for section in table.sections)
    for section in (SHARED, *own_sections):
        for row in section.rows:
            for subcode in row.subcodes:
                yield Explanation(
                    row.code,
                    subcode,
                    _SEVERITIES[row.effect],
                    row.description,
                    system=section.title,
                    note=section.note,
                )


def explain(query: str, prog: str) -> str:
    """Return the text for a code, a subcode or "code/subcode". Several codes can share a subcode."""
    matches = [each for each in explanations() if refers_to(query, each.name)]
    codes = [each for each in matches if not each.subcode]
    subcodes = [each for each in matches if each.subcode]
    blocks = [_code_text(each, prog) for each in codes]
    blocks += [_subcode_text(each, prog) for each in subcodes]
    if subcodes:
        blocks.append(wrap_to_terminal(" ".join(_remarks(subcodes))))
    return "\n\n".join(blocks)


def _code_text(code: Explanation, prog: str) -> str:
    subcodes = [each for each in explanations() if each.code == code.code and each.subcode]
    family = [code, *subcodes]
    reported = {each.severity for each in family}
    severities = " or ".join(each for each in _SEVERITIES.values() if each in reported)
    kinds = " or ".join(sorted({each.kind for each in family}))
    lines = [
        wrap_to_terminal(f"{code.name} ({kinds}, severity {severities})"),
        _indented(code.meaning),
        *_manual_lines(covering_sections(code.code), prog),
    ]
    blocks = ["\n".join(lines), wrap_to_terminal(" ".join(_remarks(family)))]
    for system, members in _by_system(subcodes).items():
        entries = [_entry(each.subcode, each) for each in members]
        blocks.append("\n".join((wrap_to_terminal(f"Subcodes ({system}):"), *entries)))
    return "\n\n".join(blocks)


def _subcode_text(subcode: Explanation, prog: str) -> str:
    lines = [
        wrap_to_terminal(f"{subcode.name} ({subcode.kind}, severity {subcode.severity})"),
        _indented(subcode.meaning),
    ]
    if subcode.system:
        lines.append(_indented(f"System: {subcode.system}"))
    addresses = covering_sections(subcode.subcode, subcode.system)
    return "\n".join((*lines, *_manual_lines(addresses, prog)))


def _remarks(shown: Sequence[Explanation]) -> list[str]:
    """Return the sentences about the exit status, the severity and the suffixes of `shown`."""
    kinds = {each.kind for each in shown}
    remarks = [text for kind, text in _EXIT_STATUSES.items() if kind in kinds]
    warnings = [each for each in shown if each.severity == "warning"]
    remarks += [_ADAPTER_WARNING if each.system else _RULE_WARNING for each in warnings]
    remarks += [f"{each.system}: {each.note}" for each in shown if _needs_note(each)]
    return list(dict.fromkeys(remarks))


def _needs_note(explanation: Explanation) -> bool:
    """Return whether the subcode ends with one of the suffixes that its section's note quotes."""
    return explanation.subcode.endswith(tuple(re.findall(r"`([*-][^`]*)`", explanation.note)))


def list_codes(prog: str) -> str:
    """Return all codes by kind, each with its subcodes."""
    subcodes: dict[str, list[str]] = {each.code: [] for each in explanations()}
    for each in explanations():
        if each.subcode and each.subcode not in subcodes[each.code]:
            subcodes[each.code].append(each.subcode)
    blocks: list[str] = []
    for kind in _EXIT_STATUSES:
        lines = [f"{kind.capitalize()}s:"]
        for code in sorted(e.code for e in explanations() if not e.subcode and e.kind == kind):
            lines.append(f"  {code}")
            if subcodes[code]:
                lines.append(wrap_to_terminal(", ".join(sorted(subcodes[code])), " " * 6))
        blocks.append("\n".join(lines))
    footer = (
        "The subcodes are indented below their code, and some subcodes of an alarm are only notices. "
        f"Run `{prog} help CODE` or `{prog} help SUBCODE` for an explanation, or "
        f"`{prog} help codes SYSTEM` for the findings of {', '.join(_system_words())}."
    )
    return "\n\n".join((*blocks, wrap_to_terminal(footer)))


def list_system_findings(word: str) -> str:
    """Return the findings of an external system. Raise `CommandError` for an unknown system."""
    title = _system_words().get(word)
    if title is None:
        known = ", ".join(_system_words())
        raise CommandError(f"no system is named {word!r}; the systems are {known}", EXIT_USAGE)
    shown = [each for each in explanations() if each.system in (title, SHARED.title)]
    blocks: list[str] = []
    for system, members in reversed(_by_system(shown).items()):
        entries = [_entry(each.name, each) for each in sorted(members)]
        blocks.append("\n".join((f"{system}:", *entries)))
    return "\n\n".join((*blocks, wrap_to_terminal(" ".join(_remarks(shown)))))


def _system_words() -> dict[str, str]:
    """Return the title of each system's section, by the words that select it."""
    titles = (each.system for each in explanations() if each.system not in ("", SHARED.title))
    return {part.split()[0].lower(): title for title in titles for part in title.split(" and ")}


def _by_system(subcodes: Iterable[Explanation]) -> dict[str, list[Explanation]]:
    groups: dict[str, list[Explanation]] = {}
    for each in subcodes:
        groups.setdefault(each.system or _GENERAL_CHECKS, []).append(each)
    return groups


def _entry(label: str, explanation: Explanation) -> str:
    heading = _indented(f"{label} ({explanation.severity})")
    return f"{heading}\n{_indented(explanation.meaning, width=6)}"


def _manual_lines(addresses: Iterable[str], prog: str) -> list[str]:
    """Return the commands that show the sections. They aren't wrapped, so that they can be copied."""
    return [f"  Manual: {prog} help {address}" for address in addresses]


def _indented(markdown: str, width: int = 2) -> str:
    return wrap_to_terminal(re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", markdown), " " * width)
