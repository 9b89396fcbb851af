"""The clusters on which a talk runs: real processes, a simulation or a recording."""
