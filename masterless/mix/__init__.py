"""The `mix` command, which runs a Mix project as a cluster and injects faults into it.

Invariants
----------

- `mix --from` only reads the user's repository and dependencies. Its old nodes run exactly the old
  revision, or nothing starts.
- The values inside an application's messages are in no fact and no view, unless `mix --payloads` is
  given. They reach the terminal through `Scene.payloads`.
"""
