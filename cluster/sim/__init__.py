"""A deterministic simulator that runs real nodes with a virtual clock, network and disks."""
