"""Compare what `status` says about clients with real requests, for a range of seeds or for one seed."""

from __future__ import annotations

import sys
from argparse import ArgumentParser
from collections import Counter
from typing import Final

from tests.system.truth.drill.promises.judge import FORBIDDEN, PESSIMISTIC_MAX
from tests.system.truth.drill.promises.run import JudgedVerdict, play_seed

COLUMNS: Final = ("verdicts", *FORBIDDEN, "too pessimistic")


def print_verdict(seed: int, verdict: JudgedVerdict) -> None:
    hidden = " ".join(sorted(verdict.vantage.hidden))
    print(f"seed {seed}: {verdict.story}" + (f" (unread: {hidden})" if hidden else ""))
    print(f"    status ({'fine' if verdict.status.fine else 'not fine'}): {verdict.status.verdict}")
    for category, text in verdict.errors:
        print(f"    {category.upper()}: {text}", flush=True)


def print_details(verdict: JudgedVerdict) -> None:
    status = verdict.status
    for label, findings in (("alarm", status.reasons), ("notice", status.notices)):
        for each in findings:
            print(f"    {label} {each.word}/{each.subcode}: {each.text}")
    print("    requests:", *(f"{node.name}={node.requests}" for node in status.nodes))
    failing = [str(batch) for batch in verdict.truth.batches if batch.failed]
    for line in failing or ["every request succeeds"]:
        print(f"    truth: {line}")
    print()


def print_totals(counts: Counter[tuple[str, str]]) -> None:
    print("observer reads", *(f"{column:>18}" for column in COLUMNS))
    for kind in sorted({kind for kind, _ in counts}):
        print(f"{kind:14}", *(f"{counts[kind, column]:18}" for column in COLUMNS))


def main() -> int:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("first", type=int, help="First seed")
    parser.add_argument(
        "last", type=int, nargs="?", help="Last seed (default: replay the first seed in detail)"
    )
    options = parser.parse_args()
    is_replay = options.last is None
    seeds = range(options.first, (options.first if is_replay else options.last) + 1)
    if not seeds:
        parser.error("the last seed must not be less than the first")
    counts = Counter[tuple[str, str]]()
    wrong_seeds: set[int] = set()
    for seed in seeds:
        for verdict in play_seed(seed):
            for column in ("verdicts", *{error.category for error in verdict.errors}):
                counts[verdict.vantage.kind, column] += 1
                counts["total", column] += 1
            if verdict.errors:
                wrong_seeds.add(seed)
            if verdict.errors or is_replay:
                print_verdict(seed, verdict)
            if is_replay:
                print_details(verdict)
    print_totals(counts)
    share = counts["total", "too pessimistic"] / counts["total", "verdicts"]
    print(f"{share:.2%} of the verdicts are too pessimistic (limit: under {PESSIMISTIC_MAX:.0%})")
    print(f"{len(wrong_seeds)} of {len(seeds)} seeds have a wrong verdict:", *sorted(wrong_seeds))
    return int(share >= PESSIMISTIC_MAX or any(counts["total", each] for each in FORBIDDEN))


if __name__ == "__main__":
    sys.exit(main())
