"""The value types that messages, facts and the subsystems of a node share.

Invariants
----------

- A fault stays a `FaultAction` until a back end applies it, and a `FaultAction` always has the same
  effect. Where `pause` or `isolate` switches a state on and off, as at the prompt, in `--inject`
  and in links, a `Toggle` wraps it.
- A user's read or write stays a `KeyRequest` until a back end sends it. Each back end notes the
  faults and requests in an `ActionHistory`, which `cluster.experiments.compare.rerun` replays.
- The key in a fact is a label that can be shortened, so code never hashes it. `key_names` displays
  it, and matches it with a key.
"""
