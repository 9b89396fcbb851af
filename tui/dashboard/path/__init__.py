"""The demo's path, which leads the user through the experiments one step at a time.

`steps.next_step` chooses the step from the cluster's state and the user's `Progress`. `guide.Guide`
keeps that progress, and performs a step when the user presses its key.

Invariants
----------

- An experiment is done only when a painter has drawn its picture, as `Frame.pictures` reports.
- The line names a shortcut only if that shortcut performs the step. It names `c` otherwise.
- Every wait has a limit, after which the path continues without the awaited event.
"""
