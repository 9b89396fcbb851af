"""Check the screens against the simulator for many seeds: `python -m tests.tui.truth FIRST LAST`."""

import sys

from tests.tui.truth.checks import false_statements
from tests.tui.truth.run import Run, setup_of

first, last = map(int, sys.argv[1:3])
failed = 0
for seed in range(first, last + 1):
    setup = setup_of(seed)
    found = false_statements(Run(setup))
    failed += bool(found)
    title = f"seed {seed}, {setup.nodes} nodes, {setup.architecture}, {setup.faults}:"
    print(title, *(found or ["true"]), sep="\n    " if found else " ", flush=True)
print(f"{failed} of {last + 1 - first} seeds failed")
sys.exit(bool(failed))
