"""Each screen is a pure painter: (view, time, size) -> Frame.

Invariants
----------

- Every tab of a masterless cluster draws its ring with `paint_band_panel`. The scores of a
  partition appear only if they reproduce the owners that the nodes report.
"""
