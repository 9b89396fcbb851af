"""A search for fault schedules that break the promises about keys and rooms.

    python -m tests.system.search majority --cpu 300

The searches `majority`, `masterless` and `failover` use the keys of those architectures, and `rooms`
uses rooms under every architecture that has them. Two parts of `masterless` can also be searched alone.
`drains` concentrates on drains and transfers. `disks` erases, corrupts and rolls back more disks than the
guarantees allow, and checks that a loss is reported.

A seed determines one small *history*: a few nodes and keys, short timers, and a few kinds of fault.
The faults begin and end at rare steps of the protocol, which faults at random times seldom hit.

- `world` extends the simulator with a hook for every step, held links and small disks.
- `faults` has the faults and the operator's actions, and `nemesis` decides when they happen.
- `history` has the course of every history, and `key_history` adds the checks of keys.
- `majority`, `masterless`, `failover` and `rooms` supply the settings, the clients and the checks.
- `runner` runs the seeds and shrinks a failure, and `trace` prints it.

The checks have three depths. *Rules* are the premises of the safety arguments, and fail at the first
wrong message or disk write. *Disk checks* run after every commit, and fail if a power cut would now
lose data. *Client checks* are the simulator's invariants, key lists, and the recovery after the faults.
That recovery gets no more help from the operator than the manual describes.

After a finding, the search looks for a history with the same finding and fewer faults. It prints those
faults, the last steps, and a `--replay` command. `--ignore RULE` continues past a broken rule, to show
whether it damages data. Any change to the protocol changes the histories, so give each fault that you
fix a scripted test.

When you add a premise to a safety argument, add its rule to a file named `*_rules.py`, and add a bug
that breaks the rule to `planted.toml`.

The search omits mixed versions, other quorums than the defaults, restores of a whole cluster, the delivery
of topics, and pipelines. It has no clients for the keys of `single` and `primary`.
"""
