"""Folds facts into the episodes of `tui.view.episodes`.

`recorder` opens and closes the episodes, and passes each fact to those that are active. `reports`
adds up the nodes' facts, `followed_key` follows the repair of the followed key, `examples` copies
one probe and one write from the trace, and `snapshots` saves the state of the nodes.
"""
