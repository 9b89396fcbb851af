"""Injects faults into an external system, and compares the health that `status` reports with the
results of requests from that system's own client.

Prints one line for each round of faults, and appends its details to rounds.jsonl in the output
directory. Exits with status 1 if a round failed or couldn't be completed (the result "void").
A round in which `status` was wrong only because of a documented limit has the result "blind-spot".
"""

from __future__ import annotations

import argparse
import json
import re
import signal
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import Final, NamedTuple

from tests.bench.drills.faults import KINDS, LAYOUTS, SHORT_FORM, kinds_of, layout_of
from tests.bench.drills.rig import (
    EXIT_NO_CLUSTER,
    MISSING,
    ROOT,
    Rig,
    RigError,
    is_supported,
    run_isolated,
)
from tests.bench.drills.rounds import Round, create_cluster, save_logs
from tests.bench.drills.rules import RESULTS
from tests.bench.drills.system import DataStore

SYSTEMS: Final = ("redis", "etcd", "cassandra", "couchdb", "rabbitmq")


class PlannedRound(NamedTuple):
    layout: str
    seed: int
    kinds: Sequence[str]


def _seeds(text: str) -> list[int]:
    ranges = [re.fullmatch(r"(\d+)(?:-(\d+))?", part) for part in text.split(",")]
    seeds = [s for r in ranges if r for s in range(int(r[1]), int(r[2] or r[1]) + 1)]
    if not all(ranges) or not seeds:
        raise argparse.ArgumentTypeError(f"expected seeds such as 1-60 or 3,7, but got {text!r}")
    return seeds


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.drills", description=__doc__)
    parser.add_argument("system", choices=SYSTEMS)
    parser.add_argument(
        "--seeds", type=_seeds, default="1-60", help="Seeds of the rounds (default: 1-60)"
    )
    form = parser.add_mutually_exclusive_group()
    form.add_argument(
        "--short",
        action="store_true",
        help="Run one round each with no fault, each kind of fault, and two kills",
    )
    form.add_argument(
        "--faults",
        action="append",
        metavar="KIND[,KIND]",
        help=f"Faults of one round: none, {', '.join(KINDS)}, or a switch's name. Can be repeated",
    )
    parser.add_argument(
        "--layout",
        choices=LAYOUTS,
        help="Whether two nodes share each host, and whether they use TLS (default: by seed)",
    )
    parser.add_argument(
        "--product",
        type=Path,
        default=ROOT,
        metavar="DIR",
        help="Source tree whose `status` is checked (default: this one)",
    )
    parser.add_argument(
        "--server",
        metavar="PATH",
        help="Directory with the programs or jars of a server version (default: the installed one)",
    )
    parser.add_argument(
        "--output", type=Path, metavar="DIR", help="Directory for the results (default: a new one)"
    )
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    return parser


def _run(system: DataStore, plan: Sequence[PlannedRound], output: Path, product: Path) -> int:
    totals: Counter[str] = Counter()
    version, is_usable = "", False
    for number, (layout, seed, kinds) in enumerate(plan, 1):
        if not is_usable or system.rig.layout != LAYOUTS[layout]:
            try:
                create_cluster(system, LAYOUTS[layout])
            except (RigError, OSError) as error:
                save_logs(output / "setup")
                print(f"Cannot create the cluster: {error}. See {output}/setup.", file=sys.stderr)
                return EXIT_NO_CLUSTER
        if not version:
            version = system.version()
            print(f"{version}, {system.node_count} nodes. {system.settings}", flush=True)
        current = Round(system, seed, kinds, product)
        line = current.run() | {"layout": layout, "version": version}
        totals[line["result"]] += 1
        with (output / "rounds.jsonl").open("a") as results:
            print(json.dumps(line), file=results)
        faults = " + ".join(line["faults"]) or "no fault"
        outcome = f"{line['result']}, {line['seconds']} s"
        print(f"[{number}/{len(plan)}] seed {seed}, {layout}: {faults}: {outcome}")
        for rule, detail in dict.fromkeys(current.violations):
            print(f"    {rule}: {detail}")
        for rule, detail in dict.fromkeys(current.blind_spots):
            print(f"    known blind spot, {rule}: {detail}")
        if current.void:
            print(f"    void: {current.void}")
        sys.stdout.flush()
        if line["result"] != "passed" or "rebuilt" in line:
            current.save(output / f"seed-{seed}")
        for node in system.rig.nodes:
            system.rig.log(node).write_bytes(b"")
        is_usable = not current.void and all(v.rule != "not-healthy" for v in current.violations)
    counts = ", ".join(f"{totals[result]} {result}" for result in RESULTS)
    print(f"{version}: {counts}. The results are in {output}.")
    return 1 if totals["failed"] or totals["void"] else 0


def main() -> int:
    parser = _parser()
    args = parser.parse_args()
    drill: type[DataStore] = import_module(f"tests.bench.drills.{args.system}").Drill
    if args.server is None and not drill.is_installed():
        parser.error(f"{args.system} or its client is not installed")
    if args.server is not None and not Path(args.server).is_dir():
        parser.error(f"--server: {args.server} is not a directory")
    if not (args.product / "masterless/__main__.py").is_file():
        parser.error(f"--product: {args.product} contains no masterless/__main__.py")
    if not args.inside:
        if not is_supported():
            parser.error(MISSING)
        output = args.output or Path(tempfile.mkdtemp(prefix=f"drill-{args.system}-"))
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        command = [sys.executable, "-m", "tests.bench.drills", *sys.argv[1:]]
        try:
            return run_isolated([*command, "--inside", "--output", output])
        except KeyboardInterrupt:
            print(f"Interrupted. The finished rounds are in {output}.", file=sys.stderr)
            return 130
    server = args.server and str(Path(args.server).absolute())
    system = drill(Rig(drill.node_count, drill.disk_mb), server)
    forms: Sequence[Sequence[str]] = SHORT_FORM if args.short else [*map(kinds_of, args.seeds)]
    if args.faults:
        forms = chosen = [() if text == "none" else text.split(",") for text in args.faults]
        known = (*KINDS, *system.switches())
        if any(len(kinds) > 2 or not set(kinds) <= set(known) for kinds in chosen):
            parser.error(f"--faults takes none, or one or two of {', '.join(known)}")
    if len(args.seeds) < len(forms):
        parser.error(f"--seeds must give at least {len(forms)} seeds, one for each round")
    args.output.mkdir(parents=True, exist_ok=True)
    plan = [
        PlannedRound(args.layout or layout_of(seed), seed, kinds)
        for seed, kinds in zip(args.seeds, forms, strict=False)
    ]
    plan.sort(key=lambda planned: planned.layout)  # Each change of layout needs a new cluster.
    return _run(system, plan, args.output, args.product.absolute())


if __name__ == "__main__":
    sys.exit(main())
