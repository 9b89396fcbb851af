"""The lab: a local cluster of real node processes, with fault injection and cleanup.

The lab communicates with running nodes like any client, through their HTTP API and
`cluster.runtime.http_api.client`.
"""
