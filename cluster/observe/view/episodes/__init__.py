"""Episodes: what the nodes reported during one incident, join or drain.

An incident records when its stages began and ended. Its episode records which nodes did the work of
those stages, so that `tui.explain.stage_pictures` can draw a stage long after its facts have left the
trace. `cluster.observe.fold.episodes` builds the episodes.

An episode adds up similar facts, so its size doesn't depend on its duration. It is compressed soon
after its end, and it is dropped together with its incident.
"""
