"""The search of the `failover` architecture. One seed in ten runs `primary` or `single` instead.

`failover` loses writes by design, so the checks compare what it loses with what it reports. They
don't rely on the product's own rule for a loss. `lineage` notes which client writes each record
descends from, and `loss_rules` compares that with the count whenever a disk replaces a record.
`disk_rules` checks the reports about masters that have lost their disks.

The search omits restored backups and mixed versions.
"""
