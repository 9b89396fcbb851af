"""The deck format: parses Markdown into slides, diagrams, cues and claims, and reports errors by
line.
"""
