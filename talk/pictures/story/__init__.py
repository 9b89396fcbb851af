"""The `story` diagram: the Overview's ring, columns and arrows, for the back of a room.

Each step has one focus, which is a wide arrow and the cards that it changes, or the ring. Everything
else is dim. Each colour has one meaning: blue is the followed answer, amber is a hint, red is a
failure, and white is the current stage. `steps` chooses the messages, `columns` and `arrows` draw
the nodes and those messages, and `picture` adds the ring and the stages.
"""
