"""Search for a fault schedule that breaks an architecture. Exit with status 1 after a finding."""

from __future__ import annotations

import argparse
import gc
import sys
from collections import defaultdict
from itertools import count
from time import process_time

from masterless.cli.argument_types import parse_seconds, parse_whole_number
from tests.system.search.nemesis import Plan
from tests.system.search.rule_names import rules_of
from tests.system.search.runner import FOCUSES, SUBJECTS, Search

PROGRESS_PERIOD_S = 10
SEEDS_SHOWN = 8
INTERRUPTED_STATUS = 130


def _parse_count(text: str) -> int:
    return parse_whole_number(text, 1, sys.maxsize, "count", "a positive whole number")


def _parse_plan(text: str) -> Plan:
    try:
        return Plan.parse(text)
    except ValueError:
        forms = "a seed, or the SEED.VARIANT:FAULT,... that a finding has printed"
        raise argparse.ArgumentTypeError(f"expected {forms}, not {text!r}") from None


def parse_arguments(words: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.system.search", description=__doc__)
    add = parser.add_argument
    add("architecture", choices=SUBJECTS)
    budget = parser.add_mutually_exclusive_group().add_argument
    budget(
        "--cpu", type=parse_seconds, default=60, metavar="SECONDS", help="CPU time (default: 60)"
    )
    budget(
        "--seeds", type=_parse_count, metavar="COUNT", help="Number of seeds, instead of a CPU time"
    )
    add("--first", type=int, default=1, metavar="SEED", help="First seed (default: 1)")
    add("--keep-going", action="store_true", help="Count findings by kind, without stopping")
    add("--ignore", nargs="+", default=(), metavar="RULE", help="Continue a history past a rule")
    add("--replay", type=_parse_plan, metavar="PLAN", help="Print every step of one history")
    args = parser.parse_args(words)
    rules = rules_of("masterless" if args.architecture in FOCUSES else args.architecture)
    if unknown := sorted(set(args.ignore) - rules):
        parser.error(f"{unknown[0]!r} is not a rule. The rules are {', '.join(sorted(rules))}")
    return args


def run_seeds(search: Search, args: argparse.Namespace) -> int:
    """Run consecutive seeds, print the findings, and return the exit status."""
    seeds_by_kind: dict[str, list[int]] = defaultdict(list)
    began, histories, progress_due_s = process_time(), 0, PROGRESS_PERIOD_S
    is_interrupted = False

    def progress() -> str:
        return f"{histories} histories, {process_time() - began:.1f} CPU seconds"

    try:
        for seed in count(args.first):
            finding = search.run(Plan(seed))
            histories += 1
            if finding is not None:
                seeds_by_kind[finding.kind].append(seed)
                if len(seeds_by_kind[finding.kind]) == 1:
                    print(f"Seed {seed} breaks {finding.kind} after {progress()}.", flush=True)
                    report = finding.message if args.keep_going else search.report(Plan(seed))
                    print(report, flush=True)
            used_s = process_time() - began
            is_spent = used_s >= args.cpu if args.seeds is None else histories >= args.seeds
            if is_spent or (seeds_by_kind and not args.keep_going):
                break
            if used_s >= progress_due_s:
                progress_due_s = used_s + PROGRESS_PERIOD_S
                findings = sum(map(len, seeds_by_kind.values()))
                print(f"{progress()}, {findings} findings", file=sys.stderr, flush=True)
    except KeyboardInterrupt:
        is_interrupted = True
    for kind, seeds in seeds_by_kind.items():
        print(f"{kind}: {len(seeds)} (seeds {' '.join(map(str, seeds[:SEEDS_SHOWN]))})")
    result = "Failed" if seeds_by_kind else "Interrupted" if is_interrupted else "No finding"
    print(f"{result}: seeds {args.first} to {args.first + histories - 1}, {progress()}")
    if seeds_by_kind:
        return 1
    return INTERRUPTED_STATUS if is_interrupted else 0


def main(words: list[str] | None = None) -> int:
    args = parse_arguments(words)
    search = Search(args.architecture, frozenset(args.ignore))
    if args.replay is None:
        return run_seeds(search, args)
    finding, trace = search.replay(args.replay)
    print(trace)
    print("No finding" if finding is None else f"{finding.kind}: {finding.message}")
    return 0 if finding is None else 1


if __name__ == "__main__":
    gc.freeze()
    gc.set_threshold(50_000)  # A history allocates many objects, and frees most of them at its end.
    sys.exit(main())
