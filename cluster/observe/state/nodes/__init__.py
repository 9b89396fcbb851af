"""The state of each node, and what the nodes know about each other."""
