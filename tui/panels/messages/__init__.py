"""Diagrams of messages.

`sequence_diagram` draws one trace. `lifelines` draws a chosen story below the columns of
`tui.panels.cards`, and the modules named `large_` widen that picture for the back of a room.
"""
