"""Drills: seeded fault injection tests on real external systems. They compare the health that
`masterless status` reports with the results of real client requests.

    python -m tests.bench.drills redis --seeds 1-30
    python -m tests.bench.drills etcd --faults stall,kill --layout shared-tls
    python -m tests.bench.drills redis --short --server PATH/TO/bin

A drill also compares the verdict with the values on each replica. It supports `redis`, `etcd`,
`cassandra`, `couchdb` and `rabbitmq`, and requires Linux with user namespaces, `ip`, `tc`, `nft`
and `openssl`.

`rounds.py` describes the steps of a round, and `faults.py` describes the faults and layouts.
`rules.py` lists the violations that fail a round, and the blind spots that count neither as passed
nor as failed.

A round that couldn't be completed is *void*. The output directory keeps the JSON and the server
logs of every round that didn't pass. The drills shorten the servers' timeouts, so an overloaded
machine can cause failed and void rounds. CI repeats a void drill once, but never a failed one.
"""
