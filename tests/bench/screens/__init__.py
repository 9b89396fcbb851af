"""A benchmark of the CPU time of each dashboard screen. Run `python -m tests.bench.screens`."""
