"""The text about a deploy in the result of `mix --from --check`."""

from __future__ import annotations

import re
from collections import defaultdict
from typing import Final

from cluster.values.members import NodeId
from tui.cli.mix.deploy_comparison import DeployProblem, DeployResult
from tui.view.format import counted, with_verb

PROBLEMS_SHOWN: Final = 3
LINES_SHOWN: Final = 4
LINE_CHARS_MAX: Final = 200
NO_CONTROL: Final = (
    "The deploy's exceptions and failed writes were not compared with a control. Omit --inject to "
    "compare them."
)


def describe_problem(problem: DeployProblem) -> str:
    """Return a sentence with the exception, the counts and the versions of the nodes."""
    if problem.source == "write":
        what = f"{counted(problem.count, 'write')} failed"
    elif exception := re.search(r"\*\* \(([A-Z]\w*[a-z][\w.]*)\)", problem.text):
        what = f"{exception[1]} was logged {counted(problem.count, 'time')}"
    else:
        what = f"An error was logged {counted(problem.count, 'time')}"
    return (
        f"{what} during the deploy, and {problem.control_count:,} in the control. It began on "
        f"{problem.node} while {_describe_versions(problem.versions)}."
    )


def _describe_versions(versions: dict[NodeId, str]) -> str:
    nodes_by_version: dict[str, list[NodeId]] = defaultdict(list)
    for node, version in versions.items():
        nodes_by_version[version].append(NodeId(node.partition("@")[0]))
    clauses = [
        f"{with_verb(nodes, 'ran', 'ran')} `{version}`"
        for version, nodes in nodes_by_version.items()
    ]
    return ", and ".join(clauses)


def deploy_lines(deploy: DeployResult) -> list[str]:
    """Return what was deployed, and the beginning of each error that the control didn't cause."""
    lines = [
        f"Deploy: upgraded {counted(len(deploy.upgraded), 'node')} from `{deploy.old_version}` to "
        f"`{deploy.new_version}`. The control was a rolling restart of `{deploy.old_version}`."
    ]
    for problem in deploy.problems[:PROBLEMS_SHOWN]:
        lines.append(f"  {describe_problem(problem)}")
        lines += _excerpt(problem)
    if omitted := len(deploy.problems[PROBLEMS_SHOWN:]):
        lines.append(f"  --json lists {counted(omitted, 'more kind')} of error.")
    if deploy.problems:
        return lines
    if deploy.upgraded and not deploy.tolerated:
        lines.append("  The deploy caused no new kind of logged error or failed write.")
    for problem in deploy.tolerated[:PROBLEMS_SHOWN]:
        lines.append(f"  Tolerated as chance: {describe_problem(problem)}")
        lines += _excerpt(problem)
    return lines


def _excerpt(problem: DeployProblem) -> list[str]:
    lines = problem.text.splitlines()[:LINES_SHOWN]
    return [f"    {line[:LINE_CHARS_MAX]}{'…' * (len(line) > LINE_CHARS_MAX)}" for line in lines]
