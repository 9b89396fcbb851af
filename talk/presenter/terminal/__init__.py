"""The terminal presenter view: notes, current slide, cues, claims, pace and recovery shortcuts."""
