"""Writes through every node of a Mix project, and reads the acknowledged writes back.

Every write has a new ID, so no history has to be searched: a node either finds an ID or doesn't.
Only acknowledged writes enter the `ledger`, and a write that timed out therefore can't count as
lost. An `audit` reads each ID through every node, and repeats the reads that fail, because replicas
may still be converging. Reads can also repair replicas, so the caller chooses when to audit.

`runner` connects these parts, `outcomes` measures each node's outages, `trial` rejects a wrong
workload before any fault, `invariant` runs the workload's own check, and `monitor` schedules the
audits of a dashboard.
"""
