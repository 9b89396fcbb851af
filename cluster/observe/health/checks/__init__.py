"""The health checks that `cluster.observe.health.table` lists.

A check is a function from an `Assessment` to findings. It diagnoses one condition, and yields both
the alarm and the notices that explain it. Each finding must be true on its own, because only the
table decides which findings the verdict shows, and in which order.
"""
