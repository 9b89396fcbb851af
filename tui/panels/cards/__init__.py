"""The nodes as a row of cards, each of which starts a column.

`columns` chooses the nodes and their positions, and `values` the value on each card. The modules
named `large_` draw for the back of a room, on a slide or in the enlarged Overview.
"""
