"""Count the false and the unknown verdicts: `python -m tests.system.truth.drill FIRST LAST`."""

import sys
from argparse import ArgumentParser
from collections import Counter

from tests.system.truth.drill.run import COLUMNS, Drill

parser = ArgumentParser(description=__doc__)
parser.add_argument("first", type=int, help="First seed")
parser.add_argument("last", type=int, help="Last seed")
options = parser.parse_args()
seeds = range(options.first, options.last + 1)
counts, failed = Counter[tuple[str, str]](), 0
for seed in seeds:
    drill = Drill(seed)
    counts += drill.counts
    failed += bool(drill.errors)
    for error in dict.fromkeys(drill.errors):
        print(f"seed {seed}: {error}", flush=True)
print("observer reads", *(f"{column:>10}" for column in COLUMNS))
for kind in sorted({kind for kind, _ in counts}):
    print(f"{kind:14}", *(f"{counts[kind, column]:10}" for column in COLUMNS))
print(
    f"{counts['all', 'history']} of {len(seeds)} late observers failed the checks of their history"
)
print(f"{failed} of {len(seeds)} seeds failed")
sys.exit(bool(failed))
