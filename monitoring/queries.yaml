# What Prometheus is told of pg_quorum, by prometheus-postgres-exporter --extend.query-path=queries.yaml.
# The exporter connects to quorum.database, as a role in pg_monitor.  See docs/MONITORING.md.

pg_quorum_status:
  query: |
    SELECT coalesce(node_name, '') AS node_name, coalesce(has_quorum, false)::int AS has_quorum, (role = 'leader')::int AS is_leader,
           voters, voters_reachable, chosen_index, applied_index,
           coalesce(extract(epoch FROM clock_timestamp() - no_quorum_since), 0)::float8 AS without_quorum_seconds,
           extract(epoch FROM clock_timestamp() - worker_seen_at)::float8 AS worker_silent_seconds
    FROM quorum.status
  metrics:
    - node_name: {usage: LABEL, description: "name of the node that was asked"}
    - has_quorum: {usage: GAUGE, description: "1 if it has a quorum"}
    - is_leader: {usage: GAUGE, description: "1 if it leads"}
    - voters: {usage: GAUGE, description: "voting members"}
    - voters_reachable: {usage: GAUGE, description: "voting members that it reaches"}
    - chosen_index: {usage: GAUGE, description: "last log index that it knows to be chosen"}
    - applied_index: {usage: GAUGE, description: "last log index in its tables"}
    - without_quorum_seconds: {usage: GAUGE, description: "for how long it has had no quorum"}
    - worker_silent_seconds: {usage: GAUGE, description: "time since its consensus worker was seen alive"}

pg_quorum_failover:
  query: |
    SELECT (failover_problem IS NOT NULL)::int AS impossible FROM quorum.status
  metrics:
    - impossible: {usage: GAUGE, description: "1 if it leads and no replica can take over"}

pg_quorum_throttle:
  query: |
    SELECT n.node_name, (n.node_name IS NOT DISTINCT FROM s.throttled_by)::int AS active,
           extract(epoch FROM n.apply_backlog)::float8 AS backlog_seconds
    FROM quorum.nodes n CROSS JOIN quorum.status s
  metrics:
    - node_name: {usage: LABEL, description: "name of the member"}
    - active: {usage: GAUGE, description: "1 if commits on the node that was asked are delayed for this member"}
    - backlog_seconds: {usage: GAUGE, description: "estimated time that it needs to catch up"}

pg_quorum_join:
  query: |
    SELECT node_name, joining::int AS active FROM quorum.nodes
  metrics:
    - node_name: {usage: LABEL, description: "name of the member"}
    - active: {usage: GAUGE, description: "1 while a new member copies the tables or catches up"}

pg_quorum_throttled:
  query: |
    SELECT transactions_throttled AS commits_total, throttle_wait_time / 1000 AS wait_seconds_total FROM quorum.stats
  metrics:
    - commits_total: {usage: COUNTER, description: "commits that flow control delayed"}
    - wait_seconds_total: {usage: COUNTER, description: "time by which it delayed them"}

pg_quorum_capture:
  query: |
    SELECT (state = 'incomplete')::int AS incomplete, warnings AS warnings_total FROM quorum.capture_status
  metrics:
    - incomplete: {usage: GAUGE, description: "1 if the database is still replicated as in version 1.1"}
    - warnings_total: {usage: COUNTER, description: "changes that stayed on this node with a warning"}

pg_quorum_node:
  query: |
    SELECT node_name, reachable::int AS reachable, is_leader::int AS is_leader, lag_entries, extract(epoch FROM lag_time)::float8 AS lag_seconds,
           extract(epoch FROM journal_sync_time)::float8 AS journal_sync_seconds,
           extract(epoch FROM clock_timestamp() - reported_at)::float8 AS report_age_seconds
    FROM quorum.nodes
  metrics:
    - node_name: {usage: LABEL, description: "name of the member"}
    - reachable: {usage: GAUGE, description: "1 if the node that was asked reaches it"}
    - is_leader: {usage: GAUGE, description: "1 if it leads"}
    - lag_entries: {usage: GAUGE, description: "entries of the log that are not in its tables"}
    - lag_seconds: {usage: GAUGE, description: "for how long the first of them has been chosen"}
    - journal_sync_seconds: {usage: GAUGE, description: "how long its journal takes to be durable"}
    - report_age_seconds: {usage: GAUGE, description: "time since it told how it is"}

# One series per member and kind of trouble, so that an alarm clears when the value is 0 again.
pg_quorum_trouble:
  query: |
    SELECT node_name, kind AS trouble, (trouble IS NOT DISTINCT FROM kind)::int AS active
    FROM quorum.nodes
         CROSS JOIN unnest(ARRAY['stopped', 'not applying', 'refused', 'unreachable', 'link down', 'impaired', 'blocked', 'slow disk', 'lagging']) AS kind
  metrics:
    - node_name: {usage: LABEL, description: "name of the member"}
    - trouble: {usage: LABEL, description: "as trouble in quorum.nodes"}
    - active: {usage: GAUGE, description: "1 if it has that trouble"}

pg_quorum_problems:
  query: |
    SELECT node_name, (SELECT count(*) FROM quorum.node_problems() p WHERE p.node_name = n.node_name AND NOT cannot_serve) AS reported,
           (SELECT coalesce(min(substring(detail FROM '^database "(.*?)": ')), '')
            FROM quorum.node_problems() p WHERE p.node_name = n.node_name) AS database
    FROM quorum.nodes n
  metrics:
    - node_name: {usage: LABEL, description: "name of the member"}
    - database: {usage: LABEL, description: "in a replicated instance, a database that its problems concern"}
    - reported: {usage: GAUGE, description: "its rows in quorum.problems, without those that show as trouble"}

pg_quorum_cluster:
  query: |
    SELECT coalesce(failures_tolerated, 0) AS failures_tolerated, (SELECT count(*) FROM quorum.nodes) AS members FROM quorum.status
  metrics:
    - failures_tolerated: {usage: GAUGE, description: "how many more voters may fail before commits stop"}
    - members: {usage: GAUGE, description: "voters and learners"}

pg_quorum_stats:
  query: |
    SELECT transactions_committed AS committed_total, transactions_rejected AS rejected_total, transactions_refused AS refused_total,
           transactions_abandoned AS abandoned_total, entries_applied AS entries_applied_total, rows_applied AS rows_applied_total,
           blockers_aborted AS blockers_aborted_total, linearizable_reads AS reads_total, read_rounds AS read_rounds_total,
           ballots_won AS ballots_won_total, journal_bytes, journal_syncs AS journal_syncs_total,
           queue_wait_time / 1000 AS queue_wait_seconds_total, quorum_wait_time / 1000 AS quorum_wait_seconds_total,
           turn_wait_time / 1000 AS turn_wait_seconds_total, journal_sync_time / 1000 AS journal_sync_seconds_total
    FROM quorum.stats
  metrics:
    - committed_total: {usage: COUNTER, description: "transactions of this node that committed"}
    - rejected_total: {usage: COUNTER, description: "those that lost against another one (40001)"}
    - refused_total: {usage: COUNTER, description: "those that were turned away (25006)"}
    - abandoned_total: {usage: COUNTER, description: "those whose client was not told the outcome (08007)"}
    - entries_applied_total: {usage: COUNTER, description: "entries of other nodes that were applied"}
    - rows_applied_total: {usage: COUNTER, description: "rows that this changed"}
    - blockers_aborted_total: {usage: COUNTER, description: "local transactions that were aborted because they stood in the way"}
    - reads_total: {usage: COUNTER, description: "linearizable reads"}
    - read_rounds_total: {usage: COUNTER, description: "rounds to a majority that were made for them"}
    - ballots_won_total: {usage: COUNTER, description: "how often it became leader"}
    - journal_bytes: {usage: GAUGE, description: "size of the journal"}
    - journal_syncs_total: {usage: COUNTER, description: "how often the journal was made durable"}
    - queue_wait_seconds_total: {usage: COUNTER, description: "time that commits waited for a place in the queue"}
    - quorum_wait_seconds_total: {usage: COUNTER, description: "time that commits waited for the quorum"}
    - turn_wait_seconds_total: {usage: COUNTER, description: "time that commits waited for entries before them"}
    - journal_sync_seconds_total: {usage: COUNTER, description: "time that making the journal durable took"}

pg_quorum_peer:
  query: |
    SELECT node_name, round_trips AS round_trips_total, round_trip_time / 1000 AS round_trip_seconds_total,
           journal_syncs AS journal_syncs_total, journal_sync_time / 1000 AS journal_sync_seconds_total
    FROM quorum.peers
  metrics:
    - node_name: {usage: LABEL, description: "name of the other node"}
    - round_trips_total: {usage: COUNTER, description: "messages to it that were answered at once"}
    - round_trip_seconds_total: {usage: COUNTER, description: "time that these answers took"}
    - journal_syncs_total: {usage: COUNTER, description: "how often its journal was made durable"}
    - journal_sync_seconds_total: {usage: COUNTER, description: "time that this took"}

# Each node gives the slots of all nodes.
pg_quorum_slot:
  query: |
    SELECT slot_name, kind, node_name, active::int AS active, can_serve::int AS can_serve, lag_entries, retained_bytes,
           extract(epoch FROM clock_timestamp() - confirmed_at)::float8 AS stalled_seconds
    FROM quorum.slots
  metrics:
    - slot_name: {usage: LABEL, description: "name of the logical replication slot"}
    - kind: {usage: LABEL, description: "cluster, local or anchor"}
    - node_name: {usage: LABEL, description: "name of the member"}
    - active: {usage: GAUGE, description: "1 if the slot is in use on that member"}
    - can_serve: {usage: GAUGE, description: "1 if the consumer can continue on that member"}
    - lag_entries: {usage: GAUGE, description: "log entries that the consumer of a cluster slot has not confirmed"}
    - retained_bytes: {usage: GAUGE, description: "WAL that the member keeps for the slot"}
    - stalled_seconds: {usage: GAUGE, description: "time since the position of a cluster slot last grew"}

pg_quorum_cluster_slots:
  query: |
    SELECT (count(DISTINCT cluster_slots) > 1)::int AS differs FROM quorum.nodes WHERE role <> 'witness'
  metrics:
    - differs: {usage: GAUGE, description: "1 if quorum.cluster_slots is on for only some of the members"}

# From the server itself, so that it covers all slots of all databases, and needs neither a quorum nor a worker.
pg_quorum_wal:
  query: |
    SELECT (SELECT coalesce(max(CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
                                     ELSE pg_current_wal_lsn() END - restart_lsn), 0)
            FROM pg_replication_slots)::float8 AS retained_bytes,
           quorum.wal_free_bytes() AS free_bytes,
           pg_size_bytes(current_setting('max_slot_wal_keep_size')) AS limit_bytes
  metrics:
    - retained_bytes: {usage: GAUGE, description: "WAL that this server keeps for replication slots"}
    - free_bytes: {usage: GAUGE, description: "free space on the file system of its WAL"}
    - limit_bytes: {usage: GAUGE, description: "max_slot_wal_keep_size; -1 if there is no limit"}

# An idle server archives nothing, so the age of the last archived file counts
# only without archive_timeout.  A witness or a joining node has no rows worth archiving.
pg_quorum_archive:
  query: |
    SELECT node_name, (current_setting('archive_mode') <> 'off')::int AS enabled,
           greatest(0, extract(epoch FROM clock_timestamp() - least(
               (SELECT min(modification) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'),
               (SELECT coalesce(last_archived_time, pg_postmaster_start_time()) FROM pg_stat_archiver
                WHERE current_setting('archive_timeout') = '0'))))::float8 AS delay_seconds
    FROM quorum.nodes
    WHERE node_name = (SELECT node_name FROM quorum.status) AND role <> 'witness' AND NOT joining
  metrics:
    - node_name: {usage: LABEL, description: "name of the node that was asked"}
    - enabled: {usage: GAUGE, description: "1 if its archive_mode is on"}
    - delay_seconds: {usage: GAUGE, description: "for how long its WAL has waited to be archived"}

# For the Helm chart's backups, whose container keeps a session with its state as the name.  0 on other servers.
pg_quorum_backup:
  query: |
    SELECT (current_setting('archive_command') LIKE 'pg-quorum-pgbackrest %' AND NOT EXISTS (
               SELECT FROM pg_stat_activity
               WHERE usename = 'quorum_monitor' AND application_name = 'pg_quorum backup: ok'))::int AS failing
  metrics:
    - failing: {usage: GAUGE, description: "1 if its last scheduled backup has failed, or nothing schedules them"}

# The view reads replicated tables, and a scrape must not wait for a quorum or a resync.
pg_quorum_subscriptions:
  query: |
    SET LOCAL quorum.read_consistency = 'local';
    SET LOCAL lock_timeout = '100ms';
    SELECT count(last_error) AS not_running FROM quorum.subscriptions
  metrics:
    - not_running: {usage: GAUGE, description: "subscriptions that the leader could not take over, or has disabled"}
