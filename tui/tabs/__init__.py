"""The tabs. Each has a pure function `paint(scene, width, height) -> Frame`, which `registry` lists.

A tab imports its own modules and the layers below `tabs`, but never another tab. If a second tab, the
talk or the site needs one of its panels, move that panel to `tui.panels`. The talk and the commands
paint a whole tab only through `registry`.

Invariants
----------

- Every tab of a masterless cluster draws its ring with `paint_band_panel`. The scores of a
  partition appear only if they reproduce the owners that the nodes report.
"""
