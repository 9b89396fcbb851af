"""The behaviour that every full-screen command shares: job control, signals and crashes.

An app derives from `app.FullScreenApp`, and its command calls `runner.run_full_screen`. The runner
decides when the app must stop, and `driver.TerminalDriver` takes and releases the terminal.

A stop signal and a closed terminal both call the app's `leave`, as the `q` key does, so there is
only one way to clean up. That requires a running event loop, so `output.TerminalOutput` never lets
a closed or stalled terminal block an app that is stopping.
"""
