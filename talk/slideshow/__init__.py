"""The running talk: the slide and cue state machine, cluster backends, claims and rendering.

Invariants
----------

- The dashboard changes a slide's cluster only through `RunningTalk.change_cluster`, which stops the
  slide's cues and claims.
"""
