"""The policies for the four architectures with a master, and for the masterless architecture.

Invariants
----------

- A `majority` master reveals only committed records. A declined conditional write reveals a record
  too, so the master holds that response until the record is committed, and then confirms it like a
  read. `majority` has the safety argument.
- When `failover` merges the data of two masters (`origins`), it joins typed values only if no
  writer ID can occur in both with different meanings.
"""
