"""Pins the badge, codes, subcodes and severities that each scenario of an adapter reports.

Scripts depend on these values, so review every difference in `severities.txt`.
"""

from __future__ import annotations

from pathlib import Path
from types import ModuleType

from cluster.observe.health.findings import assess_health
from tests.masterless.adapters.scenario import Observation
from tests.masterless.adapters.wording import GoldenMessages


def _severities(seen: Observation) -> str:
    report = assess_health(seen.view, seen.poll.at)
    findings = seen.view.adapter_findings
    lines = [f"  {each.severity} {each.code}/{each.subcode}\n" for each in findings]
    return "".join([f"{report.state}\n", *lines])


def golden_severities(test_file: str, *scenario_modules: ModuleType) -> GoldenMessages:
    """Return the golden file `severities.txt` in the folder of a test file."""
    path = Path(test_file).with_name("severities.txt")
    return GoldenMessages(path, *scenario_modules, describe=_severities)
