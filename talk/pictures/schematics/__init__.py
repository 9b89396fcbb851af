"""The diagrams that draw equal nodes side by side: the final design, its parts, and a broadcast."""
