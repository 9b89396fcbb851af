"""The web version of the dashboard, which lets viewers watch a cluster in a browser.

Invariants
----------

- A viewer's browser never connects to a node. The dashboard sends requests for a viewer, and only
  if the viewer has the page's token.
"""
