"""Facts: the events that a cluster reports to dashboards, tests and recordings.

`node` has the facts of a node, and `observer` has those of an observer. `pack` stores facts compactly.

A fact describes something that has happened. Its `envelope`, `Fact`, records the reporting node, the
time, the causes and how the event was observed. Each boot of a node numbers its facts
consecutively. An observer that misses facts receives `FactsLost` and a new `SnapshotTaken`. A
snapshot is also a fact, so every view is built by folding facts.

A message is reported by its sender and receiver only if the sender marked it as `traced`.
`MetricsReported` contains the exact totals. Timestamps are microseconds since 1970 on the reporting
node's clock, and the names of durations end in `_us`.

Tags and field order are part of the recording format (`tests/compat/formats.txt`). Add new fields
at the end, each with a default.

To add a fact:

1. Define it in `node`, and add it to the `Payload` union in `envelope`.
2. Emit it from the module in which the event happens.
3. Add it to `KINDS` in `cluster/observe/fold/fold.py`, and write its line for the event log in
   `cluster/observe/fold/log_lines.py`.
4. Add an example to `tests/tui/every_fact.py`.
5. To show it on the Messages tab, add it to `TRACED` in `cluster/observe/view/trace.py`, and
   describe it in `cluster/observe/traces/trace_text.py`.

To report a current value of a node, add it to `ReportedFigures` in `cluster/values/figures.py`, which
snapshots, periodic reports and the view already carry. docs/contributing/extending.md has the steps.

To add any other field to a fact:

1. Add it at the end, with a default that means "not reported", such as None. Recordings and nodes
   of earlier releases don't have the field.
2. Define any new type in `cluster/values/`, because a fact can't import a subsystem.
3. Set the field where the fact is emitted. If only the driver knows the value, also add the field
   at the end of an input in `cluster/protocol/inputs.py`, and set it in both `cluster/runtime/` and
   `cluster/sim/`.
4. Read the field in `cluster/observe/fold/`, and handle the default. If a screen needs the value,
   add a field with a default at the end of the matching type in `cluster/observe/view/`.
   `ClusterView` and `NodeView` are public, so run `python -m tests.docs.generate` for them.
5. Set the field in the fact's example in `tests/tui/every_fact.py`.
6. Run `python -m tests.compat.test_formats`. The pinned formats must only gain fields.
"""
