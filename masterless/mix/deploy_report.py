"""The text about a deploy in the result of `mix --from --check`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from cluster.lab.beam.errors import error_excerpt
from cluster.util.grammar import counted, with_verb
from cluster.values.members import NodeId
from masterless.mix.deploy_comparison import DeployProblem, DeployResult, exception_name
from masterless.mix.failures import Direction, Failure, FailureCode
from masterless.mix.rollback import RollbackOutcome, RollbackResult

TOLERATED_SHOWN: Final = 2
LINES_SHOWN: Final = 4
LINE_CHARS_MAX: Final = 200
NO_CONTROL: Final = (
    "The deploy's exceptions and failed writes were not compared with a control, and there was no "
    "rollback. Omit --inject to test both."
)
ROLLBACK_REMARKS: Final[dict[RollbackOutcome, str]] = {
    "passed": "The rollback passed.",
    "versions-conflict": (
        "The rollback had errors between running nodes of the two versions, which an upgrade in "
        "another order would also meet. They fail the check with --strict."
    ),
    "not-started": (
        "The rollback ended, because an old node did not start after the new version had run. "
        "This doesn't fail the check."
    ),
    "new-data": (
        "The rollback ended with problems although only old nodes were running, so the old version "
        "probably can't use the new version's data. This doesn't fail the check."
    ),
    "restart-errors": (
        "The rollback had new errors, but only while a node was restarting. They don't fail the check."
    ),
    "incomplete": "The rollback ended, because a node could not be stopped. This doesn't fail the check.",
}


def deploy_failures(problems: Sequence[DeployProblem], direction: Direction) -> list[Failure]:
    return list(_group_by_failure(problems, direction))


def _group_by_failure(
    problems: Sequence[DeployProblem], direction: Direction
) -> dict[Failure, list[DeployProblem]]:
    """Join the problems with the same exception, so that a failure counts all its occurrences."""
    groups: dict[tuple[FailureCode, str], list[DeployProblem]] = defaultdict(list)
    for problem in problems:
        code = "deploy-failed-writes" if problem.source == "write" else "deploy-error"
        groups[code, exception_name(problem.text)].append(problem)
    return {
        Failure(code, _describe_problems(group), group[0].fault, direction): group
        for (code, _), group in groups.items()
    }


def _describe_count(problem: DeployProblem, count: int) -> str:
    exception = exception_name(problem.text)
    if problem.source == "log":
        return f"{exception or 'An error'} was logged {counted(count, 'time')}"
    return f"{counted(count, 'write')} failed" + (f" with {exception}" if exception else "")


def _describe_problems(group: Sequence[DeployProblem]) -> str:
    """Return two sentences with the exception, the counts and the versions of the nodes."""
    first = group[0]
    what = _describe_count(first, sum(problem.count for problem in group))
    control_count = sum(problem.control_count for problem in group)
    return (
        f"{what}, compared with {control_count:,} in the control. It began on {first.node} while "
        f"{_describe_versions(first.versions)}."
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


def describe_vanished_error(problem: DeployProblem) -> str:
    return (
        f"{_describe_count(problem, problem.control_count)} on the old version, but not after the "
        "upgrade. If a migration caused this, it will also break the old version in production."
    )


def describe_init_stop(text: str, count: int) -> str:
    return (
        f"{text} {counted(count, 'time')}, but never in the control. Logger hides such a stop by "
        "default, and it doesn't fail the check."
    )


def describe_error_gap(reason: str) -> str:
    return f"Some logged errors might have been missed, because {reason}."


def deploy_lines(
    deploy: DeployResult | None, rollback: RollbackResult | None, *, has_writes: bool
) -> list[str]:
    """Return what was deployed, and the new errors that didn't fail the check."""
    if deploy is None:
        return []
    lines = [
        f"Upgraded {counted(len(deploy.upgraded), 'node')} from `{deploy.old_version}` to the "
        f"{deploy.new_version}. The control was a rolling restart of `{deploy.old_version}`."
    ]
    if deploy.upgraded and deploy.saw_all_errors and not deploy.problems and not deploy.tolerated:
        symptoms = "logged error or failed write" if has_writes else "logged error"
        lines.append(f"The upgrade caused no new kind of {symptoms}.")
    if not deploy.problems:
        lines += _tolerated_lines(deploy.tolerated, "upgrade")
    if rollback is None:
        return [*lines, "The rollback was skipped, because the check had already failed."]
    lines.append(ROLLBACK_REMARKS[rollback.outcome])
    if not rollback.failures:
        lines += _tolerated_lines(rollback.tolerated, "rollback")
    return lines


def _tolerated_lines(tolerated: Sequence[DeployProblem], direction: Direction) -> list[str]:
    lines: list[str] = []
    for problem in tolerated[:TOLERATED_SHOWN]:
        lines.append(f"Tolerated as chance in the {direction}: {_describe_problems([problem])}")
        lines += excerpt_lines(problem)
    if omitted := len(tolerated[TOLERATED_SHOWN:]):
        lines.append(f"--json lists {counted(omitted, 'more tolerated error')}.")
    return lines


def excerpt_lines(problem: DeployProblem) -> list[str]:
    """Return the beginning and the innermost stack frame of a problem's first occurrence."""
    lines = error_excerpt(problem.text, LINES_SHOWN)
    return [f"  {line[:LINE_CHARS_MAX]}{'…' * (len(line) > LINE_CHARS_MAX)}" for line in lines]


def problems_by_failure(
    deploy: DeployResult | None, rollback: RollbackResult | None
) -> dict[Failure, list[DeployProblem]]:
    """Return the problems behind each failure of the comparisons."""
    of_upgrade = _group_by_failure(deploy.problems if deploy else (), "upgrade")
    return of_upgrade | _group_by_failure(rollback.problems if rollback else (), "rollback")
