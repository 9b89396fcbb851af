"""The controller of step mode."""
