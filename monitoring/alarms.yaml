# Alarm rules for Prometheus, over the metrics of queries.yaml.  The exporters of one cluster are one job.
# Each fault has one rule: see the table in docs/MONITORING.md.  What a node without a quorum says of the others does not count.
groups:
  - name: pg_quorum
    rules:
      - alert: QuorumLost
        expr: max by (job) (pg_quorum_status_has_quorum) == 0
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: No node has a quorum, so writes are refused.
          description: Restart nodes until a majority is running; see "There is no quorum" in docs/MONITORING.md.

      - alert: QuorumNoFailover
        expr: max by (job) (pg_quorum_failover_impossible) == 1
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: No replica can take over if the leader fails.
          description: "See failover_problem in quorum.status on the leader, and last_error in quorum.nodes."

      # Five minutes leave time for a rolling restart.
      - alert: QuorumNoFailureTolerated
        expr: max by (job) (pg_quorum_cluster_failures_tolerated and pg_quorum_cluster_members > 1 and on (job, instance) pg_quorum_status_has_quorum == 1) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: One more failure can stop all writes.
          description: "See quorum.health for the voter or link to repair. A cluster needs three voters."

      - alert: QuorumChangesLeftBehind
        expr: max by (job, instance) (pg_quorum_capture_warnings_total > 0 and pg_quorum_capture_incomplete == 1)
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: Changes on {{ $labels.instance }} were not replicated, and a failover would lose them.
          description: See quorum.unreplicated_objects there, and "Upgrading from 1.1" in docs/CHANGELOG.md.

      - alert: QuorumCaptureIncomplete
        expr: max by (job) (pg_quorum_capture_incomplete) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Large objects and the tables of extensions are not replicated.
          description: Call quorum.replicate_database() again; see "Upgrading from 1.1" in docs/CHANGELOG.md.

      - alert: QuorumNodeUnreachable
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="unreachable"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node_name }} is unreachable from all other members.
          description: "Check that the node's host is up and that PostgreSQL is running."

      - alert: QuorumNodeStopped
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="stopped"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node_name }} has stopped participating in consensus.
          description: "See last_error in quorum.nodes for the cause, such as a full disk."

      - alert: QuorumNodeNotApplying
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="not applying"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: Apply has stopped on node {{ $labels.node_name }}.
          description: "See last_error in quorum.nodes. Apply resumes automatically once the cause is fixed."

      - alert: QuorumNodeRefused
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="refused"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node_name }} rejects connections from other members.
          description: "See link_error in quorum.nodes, and check the password and pg_hba.conf."

      - alert: QuorumLinkDown
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="link down"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: Another member has no link to node {{ $labels.node_name }}.
          description: "See link_error in quorum.nodes for the member and the cause."

      - alert: QuorumNodeImpaired
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="impaired"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node_name }} reports a problem that needs attention.
          description: "See last_error in quorum.nodes."

      - alert: QuorumNodeHasProblem
        expr: max by (job, node_name) (pg_quorum_problems_reported and on (job, instance) pg_quorum_status_has_quorum == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node_name }} would be a poor leader.
          description: >-
            See quorum.problems for the cause and its remedy.
            {{- with printf "pg_quorum_problems_reported{job=%q,node_name=%q,database!=''} > 0" $labels.job $labels.node_name | query }}
            It concerns database {{ . | first | label "database" }}.{{ end }}

      - alert: QuorumApplyBlocked
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="blocked"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: A lock on node {{ $labels.node_name }} blocks apply.
          description: "See blocked_by in quorum.nodes for the process that holds the lock."

      - alert: QuorumDiskSlow
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="slow disk"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: The journal disk of node {{ $labels.node_name }} is slow.
          description: "Each COMMIT waits for the disks of a majority. See journal_sync_time in quorum.nodes."

      # Not by node: two equally slow replicas take turns at setting the limit.
      - alert: QuorumWritesThrottled
        expr: max by (job) (pg_quorum_throttle_active) == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: Commits are being delayed because no replica keeps up.
          description: "See throttled_by in quorum.status on the writer, and apply_backlog in quorum.nodes."

      - alert: QuorumNodeLags
        expr: max by (job, node_name) (pg_quorum_trouble_active{trouble="lagging"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: Replication lag is high on node {{ $labels.node_name }}.
          description: "The node applies changes more slowly than they are committed. See lag_time in quorum.nodes."

      - alert: QuorumSlotUnavailable
        expr: max by (job, slot_name) (pg_quorum_slot_can_serve{kind="cluster"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No node can serve slot {{ $labels.slot_name }}.
          description: See problem in quorum.slots, and "When a consumer loses its stream" in docs/LOGICAL-REPLICATION.md.

      # A node that has trouble of its own, or is joining, has been reported already.
      - alert: QuorumSlotNodeCannotServe
        expr: >-
          max by (job, slot_name, kind, node_name) (pg_quorum_slot_can_serve{kind!="anchor"} and on (job, instance) pg_quorum_status_has_quorum == 1) == 0
          unless on (job, node_name) (pg_quorum_trouble_active == 1 or pg_quorum_join_active == 1)
          unless on (job, slot_name, kind) max by (job, slot_name, kind) (pg_quorum_slot_can_serve{kind="cluster"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node_name }} cannot serve slot {{ $labels.slot_name }}.
          description: "See problem in quorum.slots."

      - alert: QuorumSlotSettingDiffers
        expr: max by (job) (pg_quorum_cluster_slots_differs) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: quorum.cluster_slots is on for only some of the nodes.
          description: "See cluster_slots in quorum.nodes. Set it alike on all nodes, and restart them."

      - alert: QuorumSlotStalled
        expr: min by (job, slot_name) (pg_quorum_slot_stalled_seconds{kind="cluster"}) > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The consumer of slot {{ $labels.slot_name }} has confirmed nothing for 15 minutes.
          description: "All nodes keep WAL for the slot. Restart the consumer, or drop the slot."

      # At three quarters of max_slot_wal_keep_size, a node gives up its slowest cluster slot.
      - alert: QuorumSlotRetainsWal
        expr: pg_quorum_wal_retained_bytes > 10 * 2^30 or pg_quorum_wal_retained_bytes > (pg_quorum_wal_limit_bytes > 0) / 2
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: Replication slots keep {{ $value | humanize1024 }}B of WAL on {{ $labels.instance }}.
          description: "See retained_bytes in quorum.slots, and pg_replication_slots for the slots of standbys and other databases."

      - alert: QuorumSlotFillsDisk
        expr: pg_quorum_wal_retained_bytes > pg_quorum_wal_free_bytes
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: Replication slots keep more WAL on {{ $labels.instance }} than its disk has space left.
          description: "Drop the slot that quorum.slots or pg_replication_slots shows, or set max_slot_wal_keep_size."

      - alert: QuorumSubscriptionNotRunning
        expr: max by (job) (pg_quorum_subscriptions_not_running and on (job, instance) pg_quorum_status_is_leader == 1) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: A subscription does not run on the leader, and its publisher retains WAL.
          description: "See last_error in quorum.subscriptions."

      # The nodes whose archive has the recent commits.  One that is cut off or does not apply has
      # nothing waiting for its archiver, but does not count.
      - record: node:quorum_archive:current
        expr: >-
          (pg_quorum_archive_enabled == 1 and pg_quorum_archive_delay_seconds < 300
           and on (job, instance) pg_quorum_status_has_quorum == 1)
          unless on (job, instance, node_name) pg_quorum_node_lag_seconds > 300

      # This also fires if archiving was never set up.  Delete it if you back up in another way.
      - alert: QuorumNotArchiving
        expr: >-
          count by (job) (pg_quorum_archive_enabled and on (job, instance) pg_quorum_status_has_quorum == 1)
          unless on (job) node:quorum_archive:current
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No node has archived the recent commits, so a restore would lack them.
          description: See archive_mode and pg_stat_archiver on each node, and docs/BACKUP.md.

      # A node need not archive while two others do, but a failing archiver fills its disk.
      - alert: QuorumNodeNotArchiving
        expr: >-
          max by (job, node_name) (
            (pg_quorum_archive_enabled == 1 and pg_quorum_archive_delay_seconds >= 300
             and on (job) node:quorum_archive:current)
            or (pg_quorum_archive_enabled == 0 and on (job) count by (job) (node:quorum_archive:current) == 1))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node_name }} does not archive its WAL.
          description: See archive_mode and pg_stat_archiver there. After a rebuild, follow docs/BACKUP.md.

      - alert: QuorumBackupFailing
        expr: max by (job, instance) (pg_quorum_backup_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The scheduled backups of {{ $labels.instance }} fail.
          description: See the log of that pod's container "backup", and docs/KUBERNETES.md.
