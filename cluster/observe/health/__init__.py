"""Decides whether a cluster is healthy: the checks, their findings and the verdict.

Invariants
----------

- The position of a name in `order` is the only rank of its findings, and a fault precedes a
  recovery. The verdict shows the worst alarm, or a finding that supersedes it.
- `HealthReport.outcome` alone decides whether a cluster is fine.
- `client_effect` alone decides whether requests work, and only for the nodes that were read.
- The verdict gives a cause, and then its effect on clients. Lost data comes first, but writes that
  were discarded earlier follow a present failure.
"""
