"""Check the screens against the simulator for many seeds: `python -m tests.system.truth FIRST LAST`."""

import sys
from argparse import ArgumentParser

from tests.system.truth.judges.checks import false_statements
from tests.system.truth.judges.data_checks import false_statements_in
from tests.system.truth.runs.run import Run, setup_of
from tests.system.truth.runs.scenarios import draw_commands, draw_scenario, draw_wipes

parser = ArgumentParser(description=__doc__)
parser.add_argument("first", type=int, help="First seed")
parser.add_argument("last", type=int, help="Last seed")
parser.add_argument(
    "--schedules",
    action="store_true",
    help="Use the simulator's fault schedules, and press the footer's keys",
)
parser.add_argument("--wipes", action="store_true", help="Wipe several nodes of a small cluster")
parser.add_argument("--commands", action="store_true", help="Overlap any two fault commands")
options = parser.parse_args()
seeds = range(options.first, options.last + 1)
failed = 0
for seed in seeds:
    if options.schedules:
        setup = setup_of(seed)
        title = f"{setup.nodes} nodes, {setup.architecture}, {setup.faults}"
        found = false_statements(Run(setup))
    else:
        draw = draw_commands if options.commands else draw_scenario
        scenario = draw_wipes(seed) if options.wipes else draw(seed)
        title = scenario.title
        found = false_statements_in(scenario)
    failed += bool(found)
    print(
        f"seed {seed}, {title}:", *(found or ["true"]), sep="\n    " if found else " ", flush=True
    )
print(f"{failed} of {len(seeds)} seeds failed")
sys.exit(bool(failed))
