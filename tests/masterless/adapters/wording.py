"""Compares the messages that an adapter reports in each test scenario with a golden file."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable
from itertools import groupby
from pathlib import Path
from types import ModuleType

from cluster.observe.health.verdict import verdict
from cluster.observe.wording.finding_text import as_listed, describe_finding
from masterless.cli.text.status import status_text, summary_lines
from tests.masterless.adapters.scenario import Observation, Scenario


def _repeated_lists(line: str, members: Iterable[str]) -> list[list[str]]:
    """Return the lists of two or more members that occur more than once, in any order."""
    name = rf"(?<![\w.@-])(?:{'|'.join(map(re.escape, members))})(?![\w@-])"
    lists = re.findall(rf"{name}(?:(?:, | ){name})* (?:and |or )?{name}|{name}(?:, {name})+", line)
    counts = Counter(frozenset(re.findall(name, each)) for each in lists)
    return [sorted(names) for names, count in counts.items() if count > 1]


def _messages(seen: Observation) -> str:
    if seen.failure is not None and not seen.view.nodes:
        return f"error:   {seen.failure.detail}\n"
    lines = [f"verdict: {seen.status.verdict}"]
    if seen.view.adapter_findings:
        lines.append(f"narrow:  {verdict(seen.view, seen.poll.at).text_for_width(78)}")
    for finding in seen.view.adapter_findings:
        lines.append(f"finding: {describe_finding(as_listed(finding, seen.view.adapter_findings))}")
        if finding.outlook:
            lines.append(f"outlook: {finding.outlook}")
    if seen.failure is not None:
        lines.append(f"error:   {seen.failure.detail}")
    return "".join(f"{line}\n" for line in lines)


class GoldenMessages:
    """A golden file with the messages that an adapter is expected to report. The file has one
    section for each variant of each `Scenario` that the given modules define.
    """

    def __init__(
        self,
        path: Path,
        *modules: ModuleType,
        random_ports: bool = False,
        describe: Callable[[Observation], str] = _messages,
    ) -> None:
        self._path = path
        self._describe = describe
        self._random_ports = random_ports
        self.sections = {
            f"{name}/{variant}".rstrip("/"): (value, variant)
            for module in modules
            for name, value in vars(module).items()
            if isinstance(value, Scenario)
            for variant in value.variants
        }

    async def render(self, section: str) -> str:
        scenario, variant = self.sections[section]
        descriptions = map(self._describe, await scenario.run(variant))
        text = "".join(text for text, _ in groupby(descriptions))
        return re.sub(r"127\.0\.0\.1:\d+", "127.0.0.1:PORT", text) if self._random_ports else text

    async def lines_that_repeat_nodes(self, section: str) -> list[str]:
        """Return the lines of `status` that contain the same list of nodes twice."""
        scenario, variant = self.sections[section]
        return [
            line
            for seen in await scenario.run(variant)
            if seen.view.nodes
            for line in status_text(seen.status, summary=summary_lines(seen.view, seen.poll.at))
            if _repeated_lists(line, seen.view.nodes)
        ]

    def expected(self, section: str) -> str:
        parts = re.split(r"\n?^\[(.+)\]\n", self._path.read_text("utf-8"), flags=re.MULTILINE)
        return dict(zip(parts[1::2], parts[2::2], strict=True))[section]

    async def rewrite(self) -> None:
        sections = [f"[{section}]\n{await self.render(section)}" for section in self.sections]
        self._path.write_text("\n".join(sections), "utf-8")
