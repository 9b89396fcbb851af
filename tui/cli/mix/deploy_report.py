"""The text about a deploy in the result of `mix --from --check`."""

from __future__ import annotations

import re
from collections import defaultdict
from typing import Final

from cluster.values.members import NodeId
from tui.cli.mix.deploy_comparison import DeployProblem, DeployResult
from tui.cli.mix.failures import Failure
from tui.view.format import counted, with_verb

TOLERATED_SHOWN: Final = 2
LINES_SHOWN: Final = 4
LINE_CHARS_MAX: Final = 200
NO_CONTROL: Final = (
    "The deploy's exceptions and failed writes were not compared with a control. Omit --inject to "
    "compare them."
)
_EXCEPTION: Final = re.compile(r"\*\* \(([A-Z]\w*[a-z][\w.]*)\)")


def deploy_failure(problem: DeployProblem) -> Failure:
    code = "deploy-failed-writes" if problem.source == "write" else "deploy-error"
    return Failure(code, describe_problem(problem), problem.fault)


def describe_problem(problem: DeployProblem) -> str:
    """Return two sentences with the exception, the counts and the versions of the nodes."""
    exception = _EXCEPTION.search(problem.text)
    if problem.source == "write":
        what = f"{counted(problem.count, 'write')} failed"
        what += f" with {exception[1]}" if exception else ""
    else:
        what = f"{exception[1] if exception else 'An error'} was logged {counted(problem.count, 'time')}"
    return (
        f"{what} in the deploy, compared with {problem.control_count:,} in the control. It began on "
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


def deploy_lines(deploy: DeployResult | None) -> list[str]:
    """Return what was deployed, and the new errors that didn't fail the check."""
    if deploy is None:
        return []
    lines = [
        f"Upgraded {counted(len(deploy.upgraded), 'node')} from `{deploy.old_version}` to the "
        f"{deploy.new_version}. The control was a rolling restart of `{deploy.old_version}`."
    ]
    if deploy.problems:
        return lines
    if deploy.upgraded and not deploy.tolerated:
        lines.append("The deploy caused no new kind of logged error or failed write.")
    for problem in deploy.tolerated[:TOLERATED_SHOWN]:
        lines += [f"Tolerated as chance: {describe_problem(problem)}", *excerpt_lines(problem)]
    if omitted := len(deploy.tolerated[TOLERATED_SHOWN:]):
        lines.append(f"--json lists {counted(omitted, 'more tolerated error')}.")
    return lines


def excerpt_lines(problem: DeployProblem) -> list[str]:
    """Return the beginning of a problem's first occurrence."""
    lines = problem.text.splitlines()[:LINES_SHOWN]
    return [f"  {line[:LINE_CHARS_MAX]}{'…' * (len(line) > LINE_CHARS_MAX)}" for line in lines]


def failure_excerpt_lines(failure: Failure, deploy: DeployResult | None) -> list[str]:
    """Return the excerpt for a failure of the comparison, or nothing for another failure."""
    for problem in deploy.problems if deploy else ():
        if deploy_failure(problem) == failure:
            return excerpt_lines(problem)
    return []
