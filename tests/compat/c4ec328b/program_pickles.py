"""Loads the results that the release pickled, including classes of the Redis and Erlang adapters.

    program_pickles.py PICKLE           load the results
    program_pickles.py PICKLE --write   pickle them; this ran on the release
"""
import gzip
import pickle
import sys
from pathlib import Path

import masterless

path = Path(sys.argv[1])
if "--write" in sys.argv:
    from tui.engines.erlang.dist.terms import Atom
    from tui.engines.erlang.mesh import ConnectedNodes
    from tui.engines.redis.adapter import RedisAdapter

    with masterless.Simulation(3, seed=1) as cluster:
        cluster.client().put("key", "value")
        read = cluster.client().get("key")
        cluster.kill("n3")
        cluster.run(5)
        status = cluster.status()
    redis = masterless.Recording(path.with_name("redis.rec")).status()
    results = read, status, status.without("n1"), redis, Atom("ok"), ConnectedNodes(frozenset({"a@b"})), RedisAdapter
    path.write_bytes(gzip.compress(pickle.dumps(results), mtime=0))

read, status, prediction, redis, atom, connected, adapter = pickle.loads(gzip.decompress(path.read_bytes()))
assert read.value == b"value"
assert isinstance(status, masterless.Status) and not status.healthy and [each.subject for each in status.incidents] == ["n3"]
assert isinstance(prediction, masterless.PredictionStatus)
assert "r24701" in redis.view.nodes and "r24701" in str(redis) and redis.to_json()
assert type(atom).__name__ == "Atom" and connected.nodes == {"a@b"} and adapter.__name__ == "RedisAdapter"
