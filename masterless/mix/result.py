"""The result of `mix --check`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final, Literal

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from masterless.cli.text.json_text import to_json
from masterless.mix.children import MultipliedChildren
from masterless.mix.data import FaultResult, WorkloadResult
from masterless.mix.deploy_comparison import DeployResult
from masterless.mix.evidence import FailureEvidence, LoggedException
from masterless.mix.failures import Alarm, Failure, first_of_each_code
from masterless.mix.rollback import RollbackResult
from masterless.mix.shared_files import SharedFiles
from masterless.mix.timeline import MissingProcess, ProcessOutage, TimelineEvent

EXAMPLE_WORKLOAD: Final = """\
defmodule Workload do
  def write(id), do: MyApp.put(id, "value")
  def read(id), do: MyApp.get(id) == "value"
end"""
NO_WORKLOAD: Final = (
    "No data was checked. Adapt this workload, save it as workload.exs, and add "
    f"--workload workload.exs:\n{EXAMPLE_WORKLOAD}"
)
NO_READ: Final = "No data was checked, because the workload doesn't define Workload.read/1."

COMMAND_FIELDS: Final = ("fault", "injected")
"""The JSON fields, at any depth, whose values are lists of fault commands."""

Verdict = Literal["passed", "unverified", "failed"]
CheckCode = Literal["settling", "names", "serving", "read-back", "invariant"]


class CheckResult(Struct, frozen=True):
    """The document that `--json` prints."""

    passed: bool
    """Whether the check found no problem, and lacks no evidence."""
    error: str
    """The reason why the check didn't pass, or an empty string."""
    alarms: list[Alarm]
    missing_processes: list[MissingProcess]
    unverified: list[str]
    net_ticktime: int
    timeline: list[TimelineEvent]
    checked_names: int = 0
    """The number of `:global` and Horde names that had to survive the faults."""
    not_taken_over: list[ProcessOutage] = []
    evidence: FailureEvidence | None = None
    workload: WorkloadResult | None = None
    multiplied_children: list[MultipliedChildren] = []
    otp_cause: str = ""
    """A key of `OTP_CAUSES`, if OTP itself explains why the cluster didn't settle."""
    failures: list[Failure] = []
    injected: list[str] = []
    """The faults that were injected, in order."""
    skipped_steps: int = 0
    """Number of steps that weren't injected, because a failure ended the series."""
    checks: list[CheckCode] = []
    """The checks that ran after each fault."""
    vanished_names: list[MissingProcess] = []
    """The names that disappeared in a fault, but were too new to be expected back."""
    shared_files: SharedFiles | None = None
    deploy: DeployResult | None = None
    rollback: RollbackResult | None = None
    """Of the other fields, only the verdict's and `evidence` include the rollback."""
    retired_names: list[MissingProcess] = []
    """The `missing_processes` that only the old version had, and that didn't fail the check."""
    logged_errors: list[LoggedException] = []
    """The errors since the first fault of a check that didn't fail. A failed check has `evidence`."""
    omitted_errors: int = 0
    missing_evidence: list[str] = []
    """The data that wasn't checked. The check can pass only if the list is empty."""

    @property
    def verdict(self) -> Verdict:
        if self.passed:
            return "passed"
        if self.missing_evidence and not self.failures:
            return "unverified"
        return "failed"


def result_to_json(result: CheckResult) -> str:
    """Encode the result. JSON names a split `partition`, as the facts and the incidents do."""
    return to_json({"verdict": result.verdict} | _respell_splits(msgspec.to_builtins(result)))


def _respell_splits(value: Any, field: str = "") -> Any:
    if isinstance(value, dict):
        return {name: _respell_splits(item, name) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_respell_splits(item, field) for item in value]
    if isinstance(value, str) and field in COMMAND_FIELDS:
        return re.sub(r"(^|, )split ", r"\1partition ", value)
    return value


def with_failures(result: CheckResult, failures: Sequence[Failure]) -> CheckResult:
    """Return the result with the given failures in the place of its own."""
    error = " ".join(failure.text for failure in first_of_each_code(failures))
    if failures and failures[0].direction == "rollback":
        error = f"The rollback failed. {error}"
    return replace(result, passed=not failures, error=error, failures=list(failures))


def require_evidence(result: CheckResult, *, strict: bool) -> CheckResult:
    """Return the final result of a run, which passes only if all its data was checked, and no shared
    file could have served that data.
    """
    workload = result.workload
    if workload is not None:
        workload = replace(workload, faults=all_faults(result))
    gaps = data_gaps(workload)
    if result.shared_files is not None:
        gaps = [*gaps, result.shared_files.describe()]
    result = replace(result, missing_evidence=gaps)
    if result.failures or not gaps:
        return result
    if strict:
        text = "The cluster recovered, but --strict also requires a complete check of its data."
        return with_failures(result, [Failure("data-unverified", text)])
    return replace(result, passed=False, error=" ".join(gaps))


def all_faults(result: CheckResult) -> list[FaultResult]:
    """Return the audits of the whole run, which include those of a rollback."""
    if result.workload is None:
        return []
    return [*result.workload.faults, *(result.rollback.faults if result.rollback else ())]


def data_gaps(workload: WorkloadResult | None) -> list[str]:
    """Describe the data that wasn't checked."""
    if workload is None:
        return [NO_WORKLOAD]
    if not workload.faults:
        return ["No data was checked, because the workload didn't start."]
    if not workload.reads_back:
        return [NO_READ, *workload.gaps()]
    return workload.gaps()
