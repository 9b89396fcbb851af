"""One round of a fault injection test: inject faults, check the output of `status`, repair the
cluster, and check the output again.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from random import Random
from time import monotonic, sleep
from typing import Final

from tests.bench.drills.faults import Fault, draw
from tests.bench.drills.rig import ROOT, WORK, RigError, in_parallel, until
from tests.bench.drills.rules import Experience, Report, Violation, judge_prediction, judge_verdict
from tests.bench.drills.system import BeyondRepairError, Json, System

ATTEMPTS: Final = 5
"""Maximum number of times to compare `status` with the results of client requests. The comparison
is repeated if those results change while `status` runs.
"""


def create_cluster(system: System) -> None:
    """Stop all servers in the test environment, create a new cluster, and wait until it
    is healthy.
    """
    system.rig.reset()
    system.create()
    _await_recovery(system)


def _experience(system: System) -> Experience:
    return Experience(in_parallel(system.requests, system.rig.running()))


def _await_recovery(system: System) -> None:
    def has_recovered() -> bool:
        if stopped := set(system.rig.nodes) - set(system.rig.running()):
            raise RigError(f"the nodes {sorted(stopped)} aren't running")
        if not system.is_whole():
            return False
        if failures := _experience(system).failures():
            raise RigError(failures[0])
        return True

    until(has_recovered, "the cluster to recover", system.recovery_s)


class Round:
    """One cycle of injecting faults, checking `status` and repairing the cluster.

    The cluster must be healthy at the start. It is healthy again at the end, unless the test
    harness fails before the cycle is complete.
    """

    def __init__(self, system: System, seed: int, kinds: Sequence[str] | None) -> None:
        self.system, self.rig, self.seed = system, system.rig, seed
        random = Random(seed)
        self.faults = draw(random, self.rig.nodes, sorted(system.switches()), kinds)
        self._entry_order = random.sample(self.rig.nodes, len(self.rig.nodes))
        self._avoids_stopped_entry = random.random() < 0.85
        self.violations: list[Violation] = []
        self.void = ""
        """The reason that the round couldn't be completed, or an empty string."""
        self._summary: Json = {}
        self._trace: list[Json] = []

    def run(self) -> Json:
        """Run the round, and return its result as one JSON record for rounds.jsonl."""
        began = monotonic()
        try:
            self._inject_and_judge()
            if self.faults:
                self._repair()
                self._judge_recovery()
        except (RigError, OSError) as error:
            self.void = str(error)
        return {
            "seed": self.seed,
            "result": "failed" if self.violations else "void" if self.void else "passed",
            "faults": list(map(str, self.faults)),
            **self._summary,
            "violations": [violation._asdict() for violation in dict.fromkeys(self.violations)],
            "void": self.void,
            "seconds": round(monotonic() - began),
        }

    def save(self, directory: Path) -> None:
        """Save the output of every `status` command, the failed requests and the servers' logs."""
        directory.mkdir(exist_ok=True)
        (directory / "trace.json").write_text(json.dumps(self._trace, indent=1))
        for log in WORK.glob("*.log"):
            shutil.copy(log, directory)

    def _inject_and_judge(self) -> None:
        others = [fault for fault in self.faults if fault.kind != "kill"]
        victims = [fault.nodes[0] for fault in self.faults if fault.kind == "kill"]
        for fault in others:
            self._inject(fault)
        self._await_detection(others)
        prediction = None
        if victims:
            if others:  # Some faults, such as a full disk, take effect only with a request.
                _experience(self.system)
            names = ",".join(map(self.system.name, victims))
            prediction = self._status(self.rig.nodes, "--without", names)
            self._summary["without"] = (prediction.document.get("without") or {}).get("outcome")
            for node in victims:
                self.rig.kill(node)
            self._await_detection(self.faults)
        client, reports, readable = self._compare()
        self._summary |= {
            "failing": sorted(client.failing),
            "exits": [report.exit_status for report in reports],
            "codes": [
                [f"{r['word']}/{r['subcode']}" for r in report.document.get("reasons", ())]
                for report in reports
            ],
            "verdict": reports[-1].verdict,
        }
        for report in reports:
            self.violations += judge_verdict(self.system, self.faults, client, report, readable)
        if prediction is not None:
            self.violations += judge_prediction(prediction, client, bool(others))

    def _inject(self, fault: Fault) -> None:
        node = fault.nodes[0]
        if fault.kind == "switch":
            self.system.switches()[fault.switch].turn_on(node)
        elif fault.kind == "empty-disk":
            self.rig.empty_disk(node)
            self.system.start(node)
        elif fault.kind == "full-disk":
            self.rig.fill_disk(node)
        elif fault.kind == "pause":
            self.rig.pause(node)
        elif fault.kind == "link":
            self.rig.block([node], fault.nodes[1:])
        else:
            self.rig.block(fault.nodes, [n for n in self.rig.nodes if n not in fault.nodes])

    def _await_detection(self, faults: Sequence[Fault]) -> None:
        if faults:
            sleep(self.system.detection_s)
            self.system.await_detection(faults)

    def _compare(self) -> tuple[Experience, list[Report], list[int]]:
        """Run `status` once with one node's address and once with all addresses.

        The client sends requests before and after the commands. The procedure is repeated until the
        same operations fail both times.

        Returns the client's results, the two `status` reports, and the nodes that were readable
        throughout.
        """
        after = _experience(self.system)
        for _ in range(ATTEMPTS):
            before, readable = after, self._readable()
            entries = [n for n in self._entry_order if n in readable and self._avoids_stopped_entry]
            listings = ((entries or self._entry_order)[:1], self.rig.nodes)
            reports = [*in_parallel(self._status, map(tuple, listings)).values()]
            after = _experience(self.system)
            self._trace.append({"before": before.failures(), "after": after.failures()})
            is_steady = before.failing == after.failing and readable == self._readable()
            if is_steady and before.requests.keys() == after.requests.keys():
                if after.failing and not self.faults:
                    raise RigError(f"requests fail without a fault: {after.failures()[:1]}")
                return after, reports, readable
        raise RigError("the client's results kept changing")

    def _readable(self) -> list[int]:
        switches = self.system.switches()
        hidden = {f.nodes[0] for f in self.faults if f.switch and switches[f.switch].hides_node}
        return [n for n in self.rig.running() if n not in hidden and self.system.is_readable(n)]

    def _repair(self) -> None:
        self.rig.unblock()
        for fault in reversed(self.faults):
            node = fault.nodes[0]
            if fault.kind == "pause":
                self.rig.resume(node)
            elif fault.kind == "full-disk":
                self.rig.free_disk(node)
            elif fault.kind == "switch" and node in self.rig.running():
                self.system.switches()[fault.switch].turn_off(node)
        try:
            self.system.repair(self.faults)
            _await_recovery(self.system)
        except BeyondRepairError as error:
            self._summary["rebuilt"] = str(error)
            create_cluster(self.system)

    def _judge_recovery(self) -> None:
        """Check that `status` reports a healthy cluster after the repair. The nodes may take up to
        `detection_s` seconds to notice the recovery.
        """
        deadline = monotonic() + self.system.detection_s
        listings = [self.rig.nodes, (self._entry_order[0],)]
        for _ in range(ATTEMPTS):
            is_due = monotonic() >= deadline
            reports = in_parallel(self._status, listings)
            listings = [listed for listed, report in reports.items() if not report.is_healthy]
            if not listings:
                return
            if is_due and self.system.is_whole() and not _experience(self.system).failing:
                self.violations.append(Violation("not-healthy", reports[listings[0]].verdict))
                return
            _await_recovery(self.system)
            sleep(max(deadline - monotonic(), 0))
        raise RigError("the cluster didn't stay recovered")

    def _status(self, listed: Sequence[int], *options: str) -> Report:
        arguments = (self.system.address(listed), *self.system.status_options, *options)
        environment = [f"{name}={value}" for name, value in self.system.status_environment.items()]
        command = ["env", *environment, sys.executable, ROOT / "masterless.py", "status", "--json"]
        try:
            result = subprocess.run(
                [*command, *arguments], capture_output=True, text=True, timeout=180
            )
            document = json.loads(result.stdout or "{}")
            report = Report(arguments, tuple(listed), result.returncode, document, result.stderr)
        except (subprocess.TimeoutExpired, ValueError) as error:
            report = Report(arguments, tuple(listed), -1, {}, str(error))
        self._trace.append(report._asdict())
        return report
