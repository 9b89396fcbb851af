"""The invariants that a simulated cluster must satisfy."""
