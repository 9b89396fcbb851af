"""The search for rooms, under `masterless`, `primary` and `single`.

Each room is a `ledger` of the requests that it has applied, so every state shows where it came from.
`records` reads those states from the disks, and `instances` reads them from the running rooms. The
rules compare both with the responses that the `clients` have received.
"""
