"""Facts: the events that a cluster reports to dashboards, tests and recordings.

`node` has the facts of a node, and `observer` has those of an observer.

A fact describes something that has happened. Its `envelope`, `Fact`, records the reporting node, the
time, the causes and how the event was observed. Each boot of a node numbers its facts
consecutively. An observer that misses facts receives `FactsLost` and a new `SnapshotTaken`. A
snapshot is also a fact, so every view is built by folding facts.

A message is reported by its sender and receiver only if the sender marked it as `traced`.
`PulseReported` contains the exact totals. Timestamps are microseconds since 1970 on the reporting
node's clock, and the names of durations end in `_us`.

Tags and field order are part of the recording format (`tests/compat/formats.txt`). Add new fields
at the end, each with a default.
"""
