"""The stages of a recovery: the strip, the chart, each stage's picture, and the Recovery panel.

Invariants
----------

- If the sides of a split have different rings, replica counts come from each node's own ring, and a
  band shows the ring of the selected node's side. A stopped node appears on the side that its links
  reach.
- If a removed node returns, its incident reopens. Until it returns or is forgotten, the incident
  stays unresolved.
"""
