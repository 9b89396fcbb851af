"""One module for each subject of the health checks, with its rules, checks, wording and advice.

A check is a function from an `Assessment` to findings. It diagnoses one condition, and yields both
the alarm and the notices that explain it. Each finding must be true on its own, because the module's
`RULES` and `cluster.observe.health.order` decide which findings the verdict shows, and in which order.
"""
