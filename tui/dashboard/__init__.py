"""The Textual app and its controllers.

Invariants
----------

- The dashboard processes facts in one batch per frame. It never posts a Textual message for each
  fact.
- The *walk* through the stages of a recovery (`stage_walk`) is a paused playback, so any other move
  of the playback ends it. It shows no advice, because its moments are past.
"""
