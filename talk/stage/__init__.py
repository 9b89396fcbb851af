"""The running talk: the slide and cue state machine, cluster backends, claims and rendering."""
