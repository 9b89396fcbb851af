"""The rules that the output of `status` must satisfy in a fault injection test. Each `judge_`
function yields the violations that it finds.

A round fails for these violations:

- `missed-outage`: Requests fail or return a wrong value, and `status` exits with 0. The rule also
  applies if requests fail through every node, and the verdict says "Still serving" without a
  finding about them.
- `missed-lag`: The verdict is healthy, but a replica still lacks a value that was acknowledged 10
  seconds before `status` started, and that another replica has.
- `missed-address`: Requests fail and `status` has read nodes at new addresses, but no finding names
  such an address.
- `false-outage`: A reason code claims that requests fail, but they succeed.
- `not-healthy`: The cluster has no fault or has recovered, but the verdict isn't healthy.
- `wrong-node`: A finding blames a working node that isn't the end of a faulty link.
- `wrong-prediction`: Requests fail after "Safe", or nothing fails and nothing is lost after
  "Unsafe". An unknown outcome is accepted only if the cluster already had a fault.
- `long-failover`: After "Safe", the writes to a range or queue stop for more than 15 seconds.
- `lost-writes`: After "Safe", the kill loses an acknowledged value. Redis replicates
  asynchronously, so it may lose values that were less than 5 seconds old when `status` started.
- `no-verdict`: `status` crashed, or exited with 3 although a listed node could be read.

A round has the result `blind-spot` if all its violations are of the following kinds. It counts
neither as passed nor as failed.

- Cassandra: `missed-lag` without a `stall` or `slow` fault, or after the repair when no node lists
  hints.
- RabbitMQ: `wrong-prediction` or `long-failover` after "Safe", if a link is slow but no replica was
  behind.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from tests.bench.drills.faults import LAGS, MOVES, Fault, targets
from tests.bench.drills.system import Json, Request, System

LAG_LIMIT_S: Final = 10.0
"""A replica stays behind if, after `status`, it lacks a write that was this old when `status` began."""
FAILOVER_LIMIT_S: Final = 15.0
"""Seconds for which a failover may interrupt writes, including the client's timeouts."""
RESULTS: Final = ("passed", "blind-spot", "failed", "void")


class Report(NamedTuple):
    """The result of one `status --json` command."""

    arguments: tuple[str, ...]
    listed: tuple[int, ...]
    """The nodes whose addresses were passed to `status` on its command line."""
    exit_status: int
    document: Json
    """The JSON output. It is empty if the command printed none."""
    errors: str = ""
    began_at: float = 0.0

    @property
    def is_healthy(self) -> bool:
        return self.exit_status == 0 and self.document.get("verified") is True

    @property
    def says_healthy(self) -> bool:
        """Whether the verdict is "Healthy". With `--without`, the exit status doesn't show that."""
        return self.verdict.startswith("Healthy")

    @property
    def verdict(self) -> str:
        return self.document.get("verdict") or self.errors


class Experience(NamedTuple):
    """The results of the test reads and writes that a client sent to each running node."""

    requests: Mapping[int, Sequence[Request]]

    @property
    def failing(self) -> frozenset[str]:
        """The kinds of operation, "read" or "write", of which at least one request failed. If no
        node is running, both kinds count as failed.
        """
        if not self.requests:
            return frozenset(("read", "write"))
        return frozenset(r.operation for each in self.requests.values() for r in each if r.error)

    @property
    def fails_everywhere(self) -> bool:
        """Whether a read or a write at the usual consistency level failed through every node."""
        return all(
            any(request.error and request.operation in ("read", "write") for request in each)
            for each in self.requests.values()
        )

    def failures(self) -> list[str]:
        return [
            f"{request.operation} {request.subject} through n{node}: {request.error}"
            for node, requests in self.requests.items()
            for request in requests
            if request.error
        ]


class Damage(NamedTuple):
    """The effect of a kill on the continuous writes."""

    longest_gap_s: float = 0.0
    lost: int = 0
    """Number of lost writes that were acknowledged before the replication window."""
    read_error: str = ""
    """The error, if no node could read the writes back."""


class Violation(NamedTuple):
    rule: str
    detail: str


def round_result(
    violations: Sequence[Violation], blind_spots: Sequence[Violation], void_reason: str
) -> str:
    """Return one of `RESULTS`. A round that reached a known blind spot has not passed."""
    if violations:
        return "failed"
    if void_reason:
        return "void"
    return "blind-spot" if blind_spots else "passed"


def judge_verdict(
    system: System,
    faults: Sequence[Fault],
    client: Experience,
    report: Report,
    readable: Sequence[int],
) -> Iterator[Violation]:
    """Compare the health that `status` reported with the client's results and with the injected
    faults, and yield each violation.
    """
    if report.exit_status == 3 and not set(report.listed) & set(readable):
        return
    if report.exit_status not in (0, 1, 4) or not report.document:
        yield Violation("no-verdict", f"exit status {report.exit_status}: {report.verdict}")
        return
    reasons = report.document["reasons"]
    if client.failing and report.exit_status != 1:
        yield Violation("missed-outage", report.verdict)
    is_reassuring = report.verdict.startswith("Still serving")
    if is_reassuring and client.fails_everywhere and not any(map(system.claim, reasons)):
        yield Violation("missed-outage", report.verdict)
    if not faults and not report.is_healthy:
        yield Violation("not-healthy", report.verdict)
    if client.failing and _ignores_new_addresses(system, faults, report, readable):
        yield Violation("missed-address", report.verdict)
    working = {system.name(node) for node in _working_nodes(system, faults)}
    for reason in reasons:
        claim = system.claim(reason)
        if claim and not (client.failing if claim == "any" else claim in client.failing):
            yield Violation("false-outage", f"{reason['word']}: {reason['text']}")
        if reason.get("subcode") == "link-broken":
            lagging = map(system.name, system.rig.with_neighbours(targets(faults, *LAGS)))
            if not set(lagging).isdisjoint(reason["nodes"]):
                continue  # Every link to a slow host is faulty, and the finding names both ends.
        if names := working.intersection(system.blamed(reason)):
            yield Violation("wrong-node", f"{', '.join(sorted(names))}: {reason['text']}")


def judge_replicas(report: Report, behind: Mapping[int, int]) -> Iterator[Violation]:
    """Compare a verdict with the number of old writes that each node lacks or stores wrongly."""
    is_silent = report.is_healthy and "--without" not in report.arguments
    if behind and (report.says_healthy or is_silent):
        counts = ", ".join(f"n{node} lacks {count} values" for node, count in behind.items())
        yield Violation("missed-lag", f"{counts}: {report.verdict}")


def judge_prediction(
    prediction: Report, client: Experience, damage: Damage, *, had_faults: bool
) -> Iterator[Violation]:
    """Compare the prediction of `status --without` with the client's results after the nodes were
    actually killed.

    The prediction may be "unknown" only if the cluster already had a fault.
    """
    if prediction.exit_status == 3 and client.failing:
        return
    result = prediction.document.get("without")
    have_failed = bool(client.failing or damage.read_error)
    if result is None or prediction.exit_status != (0 if result["outcome"] == "safe" else 1):
        detail = f"exit status {prediction.exit_status}: {prediction.verdict}"
        yield Violation("wrong-prediction", detail)
    elif result["outcome"] == "unknown":
        if not had_faults:
            yield Violation("wrong-prediction", f"no prediction: {result['unverified']}")
    elif any(each["kind"] != "operation" for each in result["failures"]):
        if not (have_failed or damage.lost or damage.longest_gap_s > FAILOVER_LIMIT_S):
            yield Violation("wrong-prediction", f"nothing failed, but the prediction was {result}")
    else:
        if have_failed:
            yield Violation("wrong-prediction", f"requests failed, but the prediction was {result}")
        if damage.longest_gap_s > FAILOVER_LIMIT_S:
            yield Violation("long-failover", f"writes failed for {damage.longest_gap_s:.0f} s")
        if damage.lost:
            yield Violation("lost-writes", f"{damage.lost} acknowledged values are lost")


def _ignores_new_addresses(
    system: System, faults: Sequence[Fault], report: Report, readable: Sequence[int]
) -> bool:
    """Return whether `status` read nodes at new IP addresses, but its findings name none of them."""
    moved = set(targets(faults, *MOVES)).intersection(report.listed, readable)
    addresses = [a for a in map(system.rig.host, moved) if a in report.arguments[0]]
    findings = str(report.document["reasons"])
    return bool(addresses) and not any(address in findings for address in addresses)


def _working_nodes(system: System, faults: Sequence[Fault]) -> set[int]:
    """Return the running nodes that no fault affects. A network partition affects every node."""
    if any(fault.kind == "split" for fault in faults):
        return set()
    affected = {node for fault in faults for node in fault.nodes}
    affected.update(system.rig.with_neighbours(targets(faults, "link", *LAGS)))
    return set(system.rig.running()) - affected
