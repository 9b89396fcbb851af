"""Clients of the nodes' HTTP API.

`operations` turns each method into requests and `failover` chooses the node for each attempt. Neither
does any I/O, so `Client` and `AsyncClient` share them and differ only in their transport.

One-shot commands import this package, so its modules import only the standard library at the top.
"""
