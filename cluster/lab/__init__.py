"""The lab: a local cluster of real node processes, with fault injection and cleanup.

`cluster` starts and stops the nodes. `faults` has the faults that are in effect, and
`fault_operations` executes each fault command.

The lab communicates with running nodes like any client, through their HTTP API and
`cluster.runtime.http_api.client`.
"""
