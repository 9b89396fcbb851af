"""Experiments: the comparison of architectures, and the talk's do/don't pairs.

Each pair is a `Pair` constant whose name is the pair's name in upper case ("own-link" is
`OWN_LINK`). To add a pair, define it in the `pairs` package and list it in `PAIR_MODULES`.
"""

PAIR_MODULES = {
    "missed-heartbeat": "detection.missed_heartbeat",
    "own-link": "detection.own_link",
    "death-alike": "detection.death_alike",
    "two-masters": "two_masters",
    "one-queue": "overload",
    "three-queues": "overload",
    "per-subscriber": "broadcast",
    "modulo": "placement",
    "one-token": "placement",
    "write-one": "replication.write_one",
    "one-down": "replication.one_down",
    "hints-alone": "replication.hints_alone",
    "wall-clock": "replication.wall_clock",
    "random-twin": "rooms",
    "kill-deploy": "rooms",
    "full-mesh": "broadcast",
    "three-ways": "three_ways",
    "asking-all": "detection.asking_all",
}
"""Module in `pairs` that defines each pair, in display order. This table lets `--help` list the
pairs without importing them.
"""
PAIR_NAMES = tuple(PAIR_MODULES)
