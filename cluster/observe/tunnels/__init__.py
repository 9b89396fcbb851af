"""The routes to a cluster that this machine can't reach directly: `--via` and `--map`."""
