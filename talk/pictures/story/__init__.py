"""The `story` diagram: the Overview's ring, columns and arrows, for the back of a room.

Each step has one focus, which is a wide arrow and the cards that it changes, or the ring. Everything
else is dim. Blue is the followed answer, amber is a hint or a refusal,
red is a failure, and white is the current stage. `steps` chooses the messages, `columns` the cards,
`split` the views of a split, and `picture` arranges them with the ring and the stages.
The modules named `large_` in `tui.panels` paint them.
"""
