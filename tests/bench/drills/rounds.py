"""One round of a fault injection test: inject faults, check the output of `status`, repair the
cluster, and check the output again.

1. Clients start to write distinct values, about seven per second, and record each acknowledgement.
2. The drill injects up to two faults. Before a kill, it runs `status --without` for the node or
   host.
3. After the detection time, `status` runs with one address and with all addresses. Before and after
   that, a client reads and writes every range through every running node.
4. The drill reads the values from each replica separately. For RabbitMQ, it searches each broker's
   log segments, because AMQP can't read a follower. After a kill, the drill also reads the values
   back through the cluster.
5. The drill stops the writes, repairs the cluster, waits until the replicas are equal, and runs
   `status` again.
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

from tests.bench.drills.faults import KILLS, LAGS, MOVES, Fault, draw, targets
from tests.bench.drills.journals.writer import Replicas, Writer
from tests.bench.drills.rig import WORK, Layout, RigError, in_parallel, until
from tests.bench.drills.rules import (
    LAG_LIMIT_S,
    Damage,
    Experience,
    Report,
    Violation,
    judge_prediction,
    judge_replicas,
    judge_verdict,
    round_result,
)
from tests.bench.drills.system import BeyondRepairError, DataStore, Json, System
from tests.bench.drills.tls import create_certificates

ATTEMPTS: Final = 5
"""Maximum number of times to compare `status` with the results of client requests. The comparison
is repeated if those results change while `status` runs.
"""


def create_cluster(system: System, layout: Layout | None = None) -> None:
    """Stop all servers in the test environment, create a new cluster, and wait until it
    is healthy.
    """
    system.rig.reset(layout)
    if system.rig.layout.uses_tls:
        create_certificates(system.rig)
    system.create()
    _await_recovery(system)


def save_logs(directory: Path) -> None:
    directory.mkdir(exist_ok=True)
    for log in WORK.glob("*.log"):
        shutil.copy(log, directory)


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

    def __init__(self, system: DataStore, seed: int, kinds: Sequence[str], product: Path) -> None:
        self.system, self.rig, self.seed = system, system.rig, seed
        random = Random(seed)
        self._product = product
        self._drawn = draw(random, system, kinds)
        self.faults = [fault for fault in self._drawn if fault.kind != "load"]
        self._is_under_load = "load" in kinds
        self._entry_order = random.sample(self.rig.nodes, len(self.rig.nodes))
        self._avoids_stopped_entry = random.random() < 0.85
        lagging = self.rig.with_neighbours(targets(self.faults, *LAGS, "restore"))
        entries = sorted(self._entry_order, key=lambda node: node in lagging)
        self._writer = Writer(system, entries, is_heavy=self._is_under_load)
        self.violations: list[Violation] = []
        self.blind_spots: list[Violation] = []
        """The violations that the manual names as limits, because the servers show no evidence."""
        self.void = ""
        """The reason that the round couldn't be completed, or an empty string."""
        self._summary: Json = {}
        self._trace: list[Json] = []

    def run(self) -> Json:
        """Run the round, and return its result as one JSON record for rounds.jsonl."""
        began = monotonic()
        try:
            try:
                self.system.await_quiet()
                self._writer.start()
                self._inject_and_judge()
            finally:
                self._writer.stop()
            if self.faults:
                self._repair()
                self._judge_recovery()
        except (RigError, OSError) as error:
            self.void = str(error)
        return {
            "seed": self.seed,
            "result": round_result(self.violations, self.blind_spots, self.void),
            "faults": list(map(str, self._drawn)),
            "writes": len(self._writer.writes),
            **self._summary,
            "violations": [violation._asdict() for violation in dict.fromkeys(self.violations)],
            "blind_spots": [each._asdict() for each in dict.fromkeys(self.blind_spots)],
            "void": self.void,
            "seconds": round(monotonic() - began),
        }

    def save(self, directory: Path) -> None:
        """Save the output of every `status` command, the failed requests and the servers' logs."""
        save_logs(directory)
        (directory / "trace.json").write_text(json.dumps(self._trace, indent=1))

    def _inject_and_judge(self) -> None:
        others = [fault for fault in self.faults if fault.kind not in KILLS]
        for fault in others:
            self._inject(fault)
        lag_is_due_at = monotonic() + LAG_LIMIT_S + 1
        self._await_detection(others)
        if self._is_under_load or targets(others, *LAGS, "restore"):
            sleep(max(lag_is_due_at - monotonic(), 0))
        if targets(self.faults, *KILLS):
            self._predict_and_kill(had_faults=bool(others))
        else:
            self._judge_verdicts()

    def _predict_and_kill(self, *, had_faults: bool) -> None:
        if had_faults:  # Some faults, such as a full disk, take effect only with a request.
            _experience(self.system)
        names = {*map(self.system.name, targets(self.faults, "kill"))}
        names.update(map(self.system.host_name, targets(self.faults, "kill-host")))
        prediction = self._status(self.rig.nodes, "--without", ",".join(sorted(names)))
        self._summary["without"] = (prediction.document.get("without") or {}).get("outcome")
        if prediction.document and not had_faults and not prediction.says_healthy:
            self.violations.append(Violation("not-healthy", prediction.verdict))
        replicas = self._judge_replicas([prediction])
        killed_at = monotonic()
        for node in targets(self.faults, *KILLS):
            self.rig.kill(node)
        self._await_detection(self.faults)
        client = self._judge_verdicts()
        damage = Damage(round(self._writer.longest_gap_s(killed_at), 1))
        self._summary["gap_s"] = damage.longest_gap_s
        self._writer.stop()  # Further writes would only slow down the read-back.
        if not client.failing:
            try:
                damage = damage._replace(lost=self._count_lost(prediction, replicas))
                self._summary["lost"] = damage.lost
            except RigError as error:
                damage = damage._replace(read_error=str(error))
                self._summary["read_error"] = damage.read_error
        is_link_hidden = (
            self._summary["without"] == "safe"
            and self.system.hides_slow_link(self.faults)
            and not replicas.behind(prediction.began_at - LAG_LIMIT_S)
        )
        for violation in judge_prediction(prediction, client, damage, had_faults=had_faults):
            if is_link_hidden and violation.rule != "lost-writes":
                self.blind_spots.append(violation)
            else:
                self.violations.append(violation)

    def _count_lost(self, prediction: Report, before_kill: Replicas) -> int:
        # The prediction isn't responsible for writes that an earlier fault destroyed.
        lost = self._writer.lost() - before_kill.destroyed()
        window_s = self.system.replication_window_s
        if window_s is None:
            return len(lost)
        return sum(write.acknowledged_at < prediction.began_at - window_s for write in lost)

    def _judge_replicas(self, reports: Sequence[Report]) -> Replicas:
        """Read the replicas, and compare them with the verdicts that `status` has just given."""
        replicas = self._writer.read_replicas()
        for report in reports:
            behind = replicas.behind(report.began_at - LAG_LIMIT_S)
            self._summary.setdefault("behind", {}).update(behind)
            if self.system.exposes_lag(self.faults):
                self.violations += judge_replicas(report, behind)
            else:
                self.blind_spots += judge_replicas(report, behind)
        return replicas

    def _judge_verdicts(self) -> Experience:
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
        return client

    def _inject(self, fault: Fault) -> None:
        node = fault.nodes[0]
        if fault.kind == "switch":
            self.system.switches()[fault.switch].turn_on(node)
        elif fault.kind == "stall":
            self.system.stall(node)
        elif fault.kind == "slow":
            self.system.slow_down(node)
            self._writer.write_backlog()
        elif fault.kind == "restore":
            self.system.restore_old_copy(node)
        elif fault.kind in MOVES:
            self.system.move(fault.nodes)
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
            listings = (
                self.system.shortest_listing((entries or self._entry_order)[0]),
                self.rig.nodes,
            )
            reports = [*in_parallel(self._status, listings).values()]
            self._judge_replicas(reports)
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
            elif fault.kind in MOVES and not self.system.adopts_new_addresses:
                self.system.move(fault.nodes)
            elif fault.kind == "switch" and node in self.rig.running():
                self.system.switches()[fault.switch].turn_off(node)
        try:
            self.system.repair(self.faults)
            _await_recovery(self.system)
            self._await_equal_replicas()
        except BeyondRepairError as error:
            self._summary["rebuilt"] = str(error)
            create_cluster(self.system)

    def _await_equal_replicas(self) -> None:
        """Wait for the replicas to catch up. If they don't, `status` must report that."""
        if not self.system.exposes_lag(self.faults):
            return
        try:
            until(lambda: not self._writer.read_replicas().behind(monotonic()), "the replicas", 45)
        except RigError:
            if not self.system.remembers_lag():
                behind = self._writer.read_replicas().behind(monotonic())
                self._summary["hidden_lag"] = behind
                self.blind_spots += judge_replicas(self._status(self.rig.nodes), behind)
                return
            self._judge_replicas([self._status(self.rig.nodes)])
            raise BeyondRepairError("a replica didn't catch up") from None

    def _judge_recovery(self) -> None:
        """Check that `status` reports a healthy cluster after the repair. The nodes may take up to
        `detection_s` seconds to notice the recovery.
        """
        self.system.await_quiet()
        deadline = monotonic() + self.system.detection_s
        listings = [self.rig.nodes, self.system.shortest_listing(self._entry_order[0])]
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
        environment.append(f"PYTHONPATH={self._product}")
        command = ["env", *environment, sys.executable, self._product / "masterless/__main__.py"]
        began_at = monotonic()
        try:
            result = subprocess.run(
                [*command, "status", "--json", *arguments],
                capture_output=True,
                text=True,
                timeout=180,
            )
            document = json.loads(result.stdout or "{}")
            report = Report(arguments, tuple(listed), result.returncode, document, result.stderr)
        except (subprocess.TimeoutExpired, ValueError) as error:
            report = Report(arguments, tuple(listed), -1, {}, str(error))
        report = report._replace(began_at=began_at)
        self._trace.append(report._asdict())
        return report
