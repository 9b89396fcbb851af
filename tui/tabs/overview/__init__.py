"""The Overview tab.

Invariants
----------

- All panels show the same incident, which `cluster.observe.traces.last_failure.leading_incident`
  chooses.
- A live caption is true for its whole picture, and stays until it can have been read. The badge, an
  alarm, the cards, the ring and the strip of stages are never delayed for it.
- A write from before the latest fault or repair is never shown. If no client writes the followed
  key, the picture shows another request, and prefers one that the failure affects.
- `inspect` has no captions outside a walk, and keeps an incident's messages until that incident ends.
- During an incident, the columns change only when a picture needs a hidden node.
"""
