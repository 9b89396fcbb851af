# Prometheus alert rules for nodes whose scrape job is named masterless.
groups:
  - name: masterless
    # By default, Prometheus evaluates rules once a minute, which can miss a 90-second outage.
    interval: 15s
    rules:
      - alert: MasterlessNoNodeReady
        expr: absent(masterless_ready{job="masterless"} == 1)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No node is ready
          action: Fix the cause that status names
      - alert: MasterlessKeysWithoutQuorum
        expr: masterless_partitions_short > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Partitions lack a quorum
          action: Start or reconnect their owners
      - alert: MasterlessDataLost
        expr: masterless_problem{code=~"replicas-lost|owners-removed|holders-stopped|new-disks|writes-discarded|corrupt-records|other-cluster"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Writes might be lost ({{$labels.code}})
          action: Start or reconnect absent nodes first, then follow status
      - alert: MasterlessRequestsFail
        expr: rate(masterless_request_errors_total{class="failure"}[2m]) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: Requests keep failing
          action: Fix the error that status names
      - alert: MasterlessNodeDown
        expr: >
          up{job="masterless"} == 0
          or max by (job) (masterless_members{state=~"dead|removed"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A node is down
          action: Start or reconnect it as status advises
      - alert: MasterlessNodeNotReady
        expr: masterless_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node isn't ready
          action: Fix the cause in /healthz, or silence a drained node
      - alert: MasterlessDiskRejectsWrites
        expr: masterless_disk_refusing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A disk rejects writes
          action: If it is full, enlarge the volume or delete keys. Otherwise, fix the error that status names
      - alert: MasterlessDiskHangs
        expr: masterless_problem{code="disk-hung"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: A disk hangs
          action: Check the disk, then restart the host
      - alert: MasterlessNodeUnprotected
        expr: masterless_protection == 0 and on (job, kind) masterless_protection == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A node lacks a protection of its peers ({{$labels.kind}})
          action: Restart it with the credentials of the other nodes
      - alert: MasterlessNodeProblem
        expr: masterless_problem{code=~"disk-low|seed|founder.*|old-version|ring-.*|room-.*|partial-link|peer-restarts|token-file|secret-file"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A node reports {{$labels.code}}
          action: Fix the cause that status names
      - alert: MasterlessNodeUnstable
        expr: count by (job, peer) (masterless_peer_lapses >= 3) >= 2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Several nodes keep losing contact with {{$labels.peer}}
          action: Fix the cause that status names
      - alert: MasterlessNodeStalls
        expr: masterless_event_loop_lag_seconds > 0.25 or increase(masterless_stalls_total[2m]) > 2
        labels: {severity: warning}
        annotations:
          summary: A node stalls
          action: Reduce the host's load
