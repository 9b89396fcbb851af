"""Runs the public client's failover logic under faults, for a range of seeds.

    python -m tests.cluster.sim.repeat_sweep FIRST LAST [--faults NAME ...] [--architecture NAME ...]

By default, each seed runs with the `pauses`, `hangs`, `hell` and `repeats` schedules, in both a
`masterless` and a `majority` cluster. The exit status is 1 if an invariant is violated.
"""

from __future__ import annotations

import argparse
import time
from itertools import product
from typing import get_args

from cluster.config import SECOND
from cluster.sim.options import FaultProfile, options_from_seed
from tests.cluster.sim.trials import run_trial

ARCHITECTURES = ("masterless", "majority")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("first", type=int)
    parser.add_argument("last", type=int)
    parser.add_argument(
        "--faults",
        nargs="+",
        choices=get_args(FaultProfile),
        default=("pauses", "hangs", "hell", "repeats"),
    )
    parser.add_argument("--architecture", nargs="+", choices=ARCHITECTURES, default=ARCHITECTURES)
    parser.add_argument("--seconds", type=int, default=30, help="duration of the faults")
    parser.add_argument("--rooms", type=int, help="number of rooms (default: random)")
    args = parser.parse_args()
    runs = list(product(range(args.first, args.last + 1), args.faults, args.architecture))
    failures = 0
    for seed, faults, architecture in runs:
        began = time.process_time()
        options = options_from_seed(
            seed,
            faults,
            args.seconds * SECOND,
            rooms=args.rooms,
            use_majority=architecture == "majority",
        )
        broken = run_trial(options).broken
        failures += broken is not None
        verdict = "ok" if broken is None else f"FAILED {broken.check}: {broken.message}"
        cpu_s = time.process_time() - began
        print(f"{seed} {faults} {architecture} {cpu_s:.2f} s {verdict}", flush=True)
    print(f"{failures} of {len(runs)} runs failed")
    return int(failures > 0)


if __name__ == "__main__":
    raise SystemExit(main())
