"""Folds facts into the episodes of `cluster.observe.view.episodes`.

`recorder` opens and closes the episodes, and passes each fact to those that are active. `reports`
adds up the nodes' facts. `reported_key` keeps the hints and the repairs of the followed key, and
`followed_key` infers the repairs that no node reports. `examples` copies one probe and one write from
the trace. `snapshots` saves the state of the nodes, which `late_polls` corrects.
"""
