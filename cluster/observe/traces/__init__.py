"""Builds causal traces from the view's buffer of traced facts. The Messages tab calls each one a story.

`causal_trace` collects the facts of one operation, failure detection or background exchange, and
`sequence` turns them into the rows of a diagram. `playback` chooses the trace that is shown.
"""
