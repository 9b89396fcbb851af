"""The Events tab.

Invariants
----------

- The log keeps a limited number of reports (`cluster.observe.fold.event_retention`). A row that can lack some
  (`EventRow.is_partial`) never presents its nodes as all of them.
"""
