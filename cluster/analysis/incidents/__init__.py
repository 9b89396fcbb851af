"""Tracking of incidents: each failure of a member, and the stages of the cluster's recovery.

`observed` reconstructs the state of the nodes from facts, and `log` derives the incidents from it.

Invariants
----------

- `sides.find_split` alone decides the sides of a network split.
- A fault that a node has reported counts only while the same process reports. No fact can end the
  fault after that process has exited.
- If a node's history is missing, an incident doesn't change silently. The other nodes' reports
  supply its start and its sides, or the record marks them as unknown.
- The times that the nodes report date a recovery (`return_times`, `stage_ends`), not the times at
  which the reports arrive. A late report can therefore move the boundary of a stage, or reopen
  Hinted handoff.
"""
