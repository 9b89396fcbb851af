"""The `.rec` file format, and seeking and playback in recorded time."""
