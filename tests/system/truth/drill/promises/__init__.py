"""The part of the blind drill that compares what `status` says about clients with real requests.

`stories` injects one-way cuts, full disks during joins and undone drains into the idle or busy clusters
of `cluster`. Once a fault has had time to be detected, `run` takes the document of `status --json`, and
`clients` sends requests for every partition through every running node. `claims` reads the document as
a script or a user does, and `judge` compares the two. Neither uses the code that derives the verdict.
"""
