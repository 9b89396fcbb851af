"""The menu of available actions."""
