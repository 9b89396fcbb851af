"""The demo's path, which leads the user through the experiments one step at a time.

`experiments` and `introduction` declare the script as lists of `moves`, whose texts and conditions read
a `situation.Situation`. `runner` performs the moves, and records its state in `progress.Progress`.
`clients` chooses the nodes of its requests, and `requests` collects the reports about them.
`steps` turns that progress into the next step, and `fault_steps` supplies the step during the user's
own faults. `narration` writes the guide strip from that step, from the sentences in `outcomes`,
`introduction` and `remarks`, and from the measurements in `proof`. `guide` handles the strip's keys,
and `pages` keeps the earlier steps.

Invariants
----------

- An experiment only injects ordinary faults, sends ordinary requests and holds timers. The pictures
  come from the nodes' reports, so they show whichever mechanism really acted.
- A wait for the user has no limit. If the cluster doesn't reach a move's result in time, the
  experiment ends with a reason, and the path continues with the next one.
- The strip offers `c` for every step, and describes a result only while the nodes report it.
- A step's sentences and the offer of the next step appear together. An earlier key press is never queued.
- No race between two messages chooses a step's term, and no timing depends on a sentence.
- Showing an earlier step changes nothing in the cluster.
"""
