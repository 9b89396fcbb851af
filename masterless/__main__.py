"""Runs the `masterless` command, as `python -m masterless` or as the file that demo.sh starts."""

import sys

if not __package__:  # This folder must not be on the path: it has `site` and `packaging`.
    sys.path[: 0 if sys.flags.safe_path else 1] = [__file__.rsplit("/", 2)[0]]

import masterless

masterless._exit_silently_on_interrupt()
masterless._stop_starting_node_on_sigterm()
if sys.flags.no_site:
    __import__("site").main()
raise SystemExit(masterless.main())
