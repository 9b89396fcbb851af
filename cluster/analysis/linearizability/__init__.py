"""The linearizability checker, whose entry point is `check.check_linearizable`."""
