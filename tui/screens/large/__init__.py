"""The painter for the back of a room: large cards, wide arrows and a strip of stages.

The slides' diagrams choose what it draws.
"""
