"""Compares the messages that an adapter reports in each test scenario with a golden file."""

from __future__ import annotations

import re
from itertools import groupby
from pathlib import Path
from types import ModuleType

from tests.tui.engines.scenario import Observation, Scenario
from tui.status.health.verdict import verdict
from tui.status.text.finding_text import describe_finding


def _messages(seen: Observation) -> str:
    if seen.failure is not None and not seen.view.nodes:
        return f"error:   {seen.failure.detail}\n"
    lines = [f"verdict: {seen.status.verdict}"]
    if seen.view.adapter_findings:
        lines.append(f"narrow:  {verdict(seen.view, seen.poll.at).text_for_width(78)}")
    for finding in seen.view.adapter_findings:
        lines.append(f"finding: {describe_finding(finding)}")
        if finding.outlook:
            lines.append(f"outlook: {finding.outlook}")
    if seen.failure is not None:
        lines.append(f"error:   {seen.failure.detail}")
    return "".join(f"{line}\n" for line in lines)


class GoldenMessages:
    """A golden file with the messages that an adapter is expected to report. The file has one
    section for each variant of each `Scenario` that the given modules define.
    """

    def __init__(self, path: Path, *modules: ModuleType, random_ports: bool = False) -> None:
        self._path = path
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
        text = "".join(text for text, _ in groupby(map(_messages, await scenario.run(variant))))
        return re.sub(r"127\.0\.0\.1:\d+", "127.0.0.1:PORT", text) if self._random_ports else text

    def expected(self, section: str) -> str:
        parts = re.split(r"\n?^\[(.+)\]\n", self._path.read_text("utf-8"), flags=re.MULTILINE)
        return dict(zip(parts[1::2], parts[2::2], strict=True))[section]

    async def rewrite(self) -> None:
        sections = [f"[{section}]\n{await self.render(section)}" for section in self.sections]
        self._path.write_text("\n".join(sections), "utf-8")
