"""The cluster picture: its description, the positions of its nodes, and its painter."""
