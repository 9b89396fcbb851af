"""The shapes of a ring: the band, the slices of a small ring, and the marker of a key."""
