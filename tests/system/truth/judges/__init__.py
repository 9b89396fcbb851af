"""Comparisons of the product's statements with the simulator's own state."""
