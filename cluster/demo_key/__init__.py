"""The key that the demo and the interactive simulator write in the background."""
