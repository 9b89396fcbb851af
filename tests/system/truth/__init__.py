"""Tests that compare the screens with the simulator's own state under overlapping faults.

The facts arrive as from real nodes: in late batches, after a snapshot, and with polled copies.
`test_liveness_is_true.py` also delays reports by up to ten seconds, lets polls time out, and judges
every sentence about running nodes.

`.ci/run` runs only a few cases. `.ci/changed` selects all of them after a change to the screens, the
health checks or the incidents.
"""
