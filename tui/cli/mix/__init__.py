"""The `mix` command, which runs a Mix project as a cluster and injects faults into it."""
