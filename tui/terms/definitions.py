"""The definitions of the terms, each followed by how masterless applies it."""

from __future__ import annotations

from typing import Final, NamedTuple

from tui.names import ScreenName


class Term(NamedTuple):
    name: str
    aliases: tuple[str, ...]
    definition: str
    """The meaning in distributed systems in general."""
    application: str
    """How masterless applies it. Empty if the definition says everything."""
    related: tuple[str, ...]
    """Names of other terms."""
    screen: ScreenName | None = None
    """The screen that shows it."""
    page: str = ""
    """The name of the manual page that covers it."""


# fmt: off
TERMS: Final = (
    Term("acknowledgement", ("ack", "acknowledged", "acknowledgment", "acknowledged write"),
         "The reply that tells a client that its write is stored. An acknowledged write must never be lost.",
         "The demo reads acknowledged writes back, and reports any that are missing.",
         ("quorum", "durability"), "flow", "values"),
    Term("anti-entropy", ("repair", "replica repair"),
         "A background process in which replicas compare their data and exchange whatever differs.",
         "Replicas compare Merkle trees, so they transfer only the keys that differ. This repairs writes "
         "that hinted handoff and read repair missed.",
         ("Merkle tree", "read repair", "hinted handoff"), "recovery"),
    Term("availability", ("available", "unavailable", "outage"),
         "The ability of a system to serve requests, even while some of its parts have failed.",
         "Any node accepts any request, and fallback nodes replace unreachable replicas.",
         ("CAP theorem", "sloppy quorum"), "compare", "architectures"),
    Term("backpressure", ("pipeline",),
         "Flow control in which a slow consumer limits how fast its producer sends, so that queues stay bounded.",
         "Each stage of a pipeline tells the previous stage how many items it can accept.",
         ("topic",), None, "pipelines"),
    Term("CAP theorem", ("CAP",),
         "During a network split, a system can stay available or stay linearizable, but not both.",
         "The masterless architecture stays available. The majority architecture stays linearizable.",
         ("network split", "availability", "linearizability"), "compare", "architectures"),
    Term("consensus", ("Raft", "Paxos", "majority", "election", "term"),
         "A protocol by which a majority of nodes agrees on one master and one order of writes. Each election "
         "starts a new term, which has at most one master.",
         "The majority architecture uses it. The minority side of a split rejects requests.",
         ("master", "linearizability", "split brain"), "compare", "majority"),
    Term("consistent hashing", ("rendezvous hashing", "hashing", "hash"),
         "A way to assign data to nodes so that only a small share moves when a node joins or leaves.",
         "masterless uses rendezvous hashing: each partition ranks all nodes by a hash, and the highest ones "
         "store it.",
         ("ring", "partition", "rebalancing"), "ring"),
    Term("convergence", ("converged", "converge", "eventual consistency", "eventually consistent"),
         "Replicas can differ for a while, but they reach the same state once writes stop and messages arrive.",
         "An incident is converged when all nodes agree on membership and anti-entropy finds no difference.",
         ("anti-entropy", "sibling", "linearizability"), "recovery", "values"),
    Term("coordinator", ("coordinate", "forward", "forwarding"),
         "The node that sends a request to the replicas of a key and collects their replies.",
         "A client can send a request to any node, which forwards it to a replica if necessary.",
         ("quorum", "replica"), "flow"),
    Term("CRDT", ("conflict-free replicated data type",),
         "A data type whose concurrent updates merge automatically, with the same result in any order.",
         "A CRDT value, such as a counter or a set, needs no client to merge siblings.",
         ("sibling", "convergence"), None, "values"),
    Term("dead", ("death", "declared dead"),
         "The state of a suspect that did not respond in time. Its process might still run behind a broken link.",
         "A dead node keeps its partitions for a while, and other nodes store hints for it. It is then "
         "removed from the ring.",
         ("suspect", "hinted handoff", "re-replication"), "matrix", "operating"),
    Term("drain", ("draining", "decommission"),
         "To move the partitions of a node to other nodes while it is running, usually before it leaves.",
         "", ("rebalancing",), "ring", "operating"),
    Term("durability", ("durable", "fsync"),
         "The guarantee that an acknowledged write survives a crash, because it is on disk.",
         "", ("acknowledgement", "replica"), None, "values"),
    Term("failover", ("promotion",),
         "The promotion of a replica to master after the master has failed.",
         "The failover architecture promotes a replica after a timeout, without a majority. A network split "
         "therefore gives it two masters.",
         ("master", "split brain", "consensus"), "compare", "architectures"),
    Term("failure detector", ("failure detection", "heartbeat"),
         "The part of a node that decides whether a peer has failed. It can be wrong, because a slow node "
         "looks like a dead one.",
         "masterless uses SWIM with the Lifeguard extensions.",
         ("SWIM", "probe", "suspect"), "matrix"),
    Term("fallback node", ("fallback",),
         "A node that accepts a write in place of an unreachable replica, and stores it as a hint.",
         "The fallback is the next reachable node in the partition's ranking.",
         ("sloppy quorum", "hinted handoff"), "flow"),
    Term("fencing token", ("fencing", "token"),
         "A number that grows with each change of ownership, so that writes from an earlier owner are rejected.",
         "Each start of a room gets a new token.", ("room", "split brain"), "rooms", "rooms"),
    Term("gossip", ("gossip protocol", "epidemic protocol", "fan-out"),
         "A way to spread information: each node passes what it has learned to a few others, until every node knows it.",
         "Membership changes spread by gossip, so no node has to coordinate the others.",
         ("SWIM", "membership"), "matrix"),
    Term("hinted handoff", ("hint", "handoff"),
         "While a replica is unreachable, another node stores its writes as hints, and delivers them when the "
         "replica returns.",
         "Writes continue during a failure, and the returning node catches up without a full transfer.",
         ("fallback node", "sloppy quorum", "anti-entropy"), "recovery"),
    Term("HTTP address", ("window", "HTTP API", "HTTP"),
         "The host and port at which a node serves requests from clients, as opposed to the gossip address "
         "that its peers use.",
         "Commands take the HTTP address of any node. The output of `up` labels it `http`, and some JSON fields call it `window`.",
         ("node", "gossip"), None, "reference/http-api"),
    Term("idempotent", ("idempotence", "idempotency"),
         "An operation is idempotent if repeating it has no further effect. Only then is it safe to retry "
         "after a timeout.",
         "", ("acknowledgement",), None, "applications"),
    Term("incarnation", ("incarnation number", "refutation", "refute"),
         "A counter that a node increments to refute a suspicion. Gossip with a higher incarnation wins.",
         "", ("suspect", "SWIM"), "matrix"),
    Term("incident", ("recovery",),
         "One failure of one node, from its first missed probe until the cluster has converged.",
         "The Recovery screen shows each stage of an incident with its measured duration.",
         ("suspect", "hinted handoff", "convergence"), "recovery", "dashboard"),
    Term("key", ("value",),
         "The name under which a value is stored. The hash of a key selects its partition.",
         "", ("partition", "replica", "sibling"), "key", "values"),
    Term("latency", ("p99", "p95", "p50", "percentile"),
         "The time from a request to its response. 99% of requests are faster than the p99 latency, and half "
         "are faster than the p50 latency.",
         "", ("quorum",), "plots", "metrics"),
    Term("Lifeguard", ("local health",),
         "Extensions to SWIM that reduce false suspicions: a node that might be slow itself waits longer, and "
         "confirmations from other nodes shorten the wait.",
         "", ("SWIM", "suspect"), "matrix"),
    Term("linearizability", ("linearizable", "strong consistency", "consistency", "stale read"),
         "The guarantee that every read returns the latest acknowledged write, as if there were one replica.",
         "Sloppy quorums are not linearizable. The majority architecture is.",
         ("consensus", "convergence", "CAP theorem"), "compare", "majority"),
    Term("master", ("leader", "primary", "single point of failure"),
         "The one node that orders all writes. Without a master, such a cluster cannot accept writes.",
         "The single, primary, failover and majority architectures have a master.",
         ("masterless", "failover", "consensus"), "compare", "architectures"),
    Term("masterless", ("leaderless", "Dynamo", "peer-to-peer"),
         "An architecture in which all nodes are equal and any node accepts any request, as in Dynamo, Cassandra "
         "and Riak.",
         "", ("quorum", "gossip", "master"), "home", "architectures"),
    Term("membership", ("member", "view", "alive"),
         "The list of nodes in the cluster, with the state of each: alive, suspect, dead or left.",
         "Each node keeps its own view of the membership, and gossip makes the views agree.",
         ("gossip", "SWIM", "ring"), "matrix"),
    Term("Merkle tree", ("Merkle", "hash tree"),
         "A tree of hashes over a set of keys. Two replicas find their differences by comparing a few hashes.",
         "", ("anti-entropy",), "recovery"),
    Term("network split", ("split", "network partition", "netsplit", "partitioned"),
         "A failure that divides the nodes into groups that cannot reach each other. It is also called a "
         "network partition.",
         "Each side that has enough nodes for a quorum accepts writes. Conflicting writes become siblings.",
         ("split brain", "CAP theorem", "sibling"), "matrix", "architectures"),
    Term("node", ("peer",),
         "One process of a cluster, with its own data directory.",
         "A node has a gossip address for its peers and an HTTP address for clients.",
         ("membership", "replica"), "home", "hosts"),
    Term("partial view", ("HyParView", "overlay"),
         "In a large cluster, each node keeps connections to only a few peers instead of all of them.",
         "The talk simulates such an overlay.", ("gossip", "topic")),
    Term("partition", ("vnode", "virtual node", "shard", "slot", "hash slot"),
         "A fixed share of all keys, which is stored and moved as a unit. Other systems call it a vnode, shard "
         "or slot.",
         "The hash of a key selects its partition. There are 64 partitions by default.",
         ("ring", "replica", "network split"), "ring"),
    Term("probe", ("ping", "indirect probe"),
         "A message that checks whether a peer is alive. If it gets no reply, the node asks other peers to "
         "probe too, in case only one link is broken.",
         "", ("SWIM", "suspect"), "flow"),
    Term("quorum", ("read quorum", "write quorum", "R", "W"),
         "The number of replicas that must respond before a read (R) or a write (W) succeeds. If R + W is "
         "greater than the number of replicas, reads and writes overlap in at least one replica.",
         "By default, 2 of 3 replicas form a quorum, so requests succeed while one replica is down.",
         ("replica", "sloppy quorum", "acknowledgement"), "flow", "values"),
    Term("re-replication", ("re-replicate", "rebuild", "removed", "eviction"),
         "The creation of new replicas on other nodes to replace those of a node that stays dead.",
         "It starts when the dead node is removed from the ring.",
         ("dead", "rebalancing"), "recovery", "operating"),
    Term("read repair", (),
         "When a read finds an outdated replica, the coordinator sends that replica the newer version.",
         "", ("anti-entropy", "quorum"), "key"),
    Term("rebalancing", ("rebalance", "transfer"),
         "The transfer of partitions between nodes after a node has joined or left.",
         "Only the partitions whose replicas change are transferred.",
         ("consistent hashing", "drain"), "ring", "operating"),
    Term("replica", ("replication", "replication factor", "copy", "owner", "N"),
         "One of the nodes that store a partition, or the data that it stores. The replication factor (N) is "
         "the number of replicas.",
         "Each key has 3 replicas by default. They are equal, and none is a master.",
         ("quorum", "partition", "anti-entropy"), "ring", "values"),
    Term("ring", ("hash ring", "ownership", "preference list"),
         "The table that assigns each partition to its replicas.",
         "Each node computes the ring from its view of the membership, so nodes that agree on membership also "
         "agree on the ring.",
         ("partition", "consistent hashing", "membership"), "ring"),
    Term("room", ("actor",),
         "A named process with its own state, which runs on one node at a time.",
         "If its node dies, another node restarts the room from its stored state. During a network split, a "
         "room can run on both sides.",
         ("fencing token", "supervisor"), "rooms", "rooms"),
    Term("sibling", ("conflict", "concurrent write"),
         "One of several values of a key that were written concurrently, so that none replaces another.",
         "A read returns all siblings. The client merges them and writes the result.",
         ("version vector", "CRDT", "network split"), "key", "values"),
    Term("sloppy quorum", (),
         "A quorum in which fallback nodes count in place of unreachable replicas.",
         "It keeps writes available during failures, but a read can miss a write until the hints are delivered.",
         ("quorum", "hinted handoff", "linearizability"), "flow"),
    Term("split brain", (),
         "Two nodes act as master at the same time, usually on opposite sides of a network split.",
         "In the failover architecture, one master discards acknowledged writes when the split heals.",
         ("failover", "consensus", "network split"), "compare", "architectures"),
    Term("supervisor", ("supervision", "supervision tree"),
         "A process that starts other processes and restarts them when they crash.",
         "A room that crashes too often is quarantined instead.", ("room",), "rooms", "rooms"),
    Term("suspect", ("suspicion", "suspected"),
         "The state of a node that has failed a probe. It is declared dead unless it refutes the suspicion in time.",
         "", ("probe", "incarnation", "dead"), "matrix"),
    Term("SWIM", (),
         "A membership protocol in which each node probes one peer at a time, suspects a peer before declaring "
         "it dead, and spreads changes by gossip.",
         "Each node sends the same number of probes, however large the cluster is.",
         ("probe", "suspect", "gossip", "Lifeguard"), "matrix"),
    Term("tombstone", ("delete",),
         "A marker that records a deletion, so that an outdated replica cannot bring the key back.",
         "", ("anti-entropy", "version vector"), "key", "values"),
    Term("topic", ("pub/sub", "publish", "subscribe", "broadcast"),
         "A named channel that delivers each published message to its subscribers on all nodes.",
         "", ("backpressure",), None, "topics"),
    Term("verdict", ("finding",),
         "The summary of a cluster's health in the dashboard's second row and in the output of `status`.",
         "It is built from findings. Each finding has a stable code for scripts.",
         ("incident",), "home", "operating"),
    Term("version vector", ("vector clock", "dotted version vector", "causal context", "causality"),
         "A counter for each node that has written a key. It shows, without clocks, whether one version "
         "replaces another or both are concurrent.",
         "masterless uses dotted version vectors, and keeps concurrent versions as siblings.",
         ("sibling", "CRDT"), "key", "values"),
)
# fmt: on
