"""Cluster membership and failure detection: SWIM with the Lifeguard extensions.

Theory of operation
-------------------

No node has the authoritative member list. Each node keeps the newest *member record* that it has received
about each member (`member_table`). A record gives the member's state, the boot epoch of its process
and its incarnation number. Records about one member are totally ordered, so nodes that have received
the same records have the same list, in whatever order the records arrived.

    alive --(a probe fails)--> suspect --(timeout)--> dead --(timeout)--> removed

Four mechanisms create and spread the records:

1. Detection (`probe`). In each interval, a node pings one member. If the ping times out, the node
   asks other members to ping the target, because only one link might be broken. If those pings fail
   too, the node claims that the target is suspect.
2. Suspicion (`suspicion`, `membership`). Silence doesn't prove a crash, so a suspect has time to
   refute the record with a higher incarnation. Only the suspect may raise that number. Confirmations
   from other members shorten the time, and a node that is slow itself probes less often.
3. Gossip (`gossip_queue`). A node attaches each new record to a limited number of outgoing packets,
   and every recipient for which the record is new does the same.
4. Push/pull (`join`). Gossip can miss a node, so pairs of nodes also exchange their whole lists.
   The same exchange admits a new node, and reunites the sides of a healed network split.

The detector can be wrong, so a mistake must be cheap. A dead member keeps its partitions, and can
still refute its death. Only a node that sees a majority of the members removes a dead member, which
makes `cluster.protocol.store` copy that member's partitions to other nodes.

The other modules guard against operational accidents, and you can skip them at first. `link_checks`
finds the broken links that indirect probes hide, `identity` keeps clusters apart,
`protocols` refuses old versions, `founders` compares the lists of voters,
`option_votes` compares the architectures, `option_changes` refuses the changes that would lose keys,
`disks` detects replaced data directories, `moves` keeps a
copy of a directory from replacing its running node, `vouchers` decides whether a restarted node
survives a minority's `forget`, `holders` tracks the disks that might have each partition, `absences`
finds the stopped members that might have the only copies, and `admission` keeps empty nodes from
serving without them.

docs/contributing/read-the-code.md follows one probe through this package.

Invariants
----------

- A node drops the packets of another cluster, even if they come from the address of a member.
- A node acts on no packet until it knows that the sending process speaks a supported protocol.
- Only the suspected node raises its own incarnation number. A refused connection shortens a
  suspicion, but never declares a node dead.
- A node that has formed a separate cluster returns to its former one automatically only while
  neither it nor its peers have ever stored a key. Otherwise, an operator must request the return.
- A new process with a known data directory might be a copy of a running node. A peer admits it only
  after `moves` has checked for the original, or after the old process has refused a connection at
  the same address.
- A process can advertise a member's address without having bound it. A peer admits such a process
  only after it has responded at that address.
- A rejection names the process that it concerns, so a late rejection can't stop a later process.
- A *founder*, which is a voter of `failover` or `majority`, is never forgotten. A forgotten
  `failover` node stops at the first notice, even if it is a master that sees a majority.
"""
