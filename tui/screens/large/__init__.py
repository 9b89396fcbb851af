"""The painter for the back of a room: large cards, wide arrows and a strip of stages.

The slides' diagrams choose what it draws on a slide. In the dashboard, `screen` draws the Overview's
story with it, for which `key_cards` chooses the cards, and `rows` the steps.
"""
