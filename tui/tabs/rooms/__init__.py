"""The Rooms tab."""
