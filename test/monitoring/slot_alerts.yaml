# For "promtool test rules": the alerts on slots that take too long, or too much disk, to cause for real.
rule_files: [../../monitoring/alarms.yaml]
evaluation_interval: 1m
tests:
  - name: a forgotten slot raises two warnings, and a critical alert while half of the space is left
    interval: 1m
    input_series:
      - {series: 'pg_quorum_slot_stalled_seconds{job="j",instance="a",slot_name="s",kind="cluster",node_name="n1"}', values: 0+60x100}
      - {series: 'pg_quorum_wal_retained_bytes{job="j",instance="a"}', values: 0+500000000x100}
      - {series: 'pg_quorum_wal_free_bytes{job="j",instance="a"}', values: 50000000000-500000000x100}
      - {series: 'pg_quorum_wal_limit_bytes{job="j",instance="a"}', values: -1+0x100}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, node_name) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 18m
        exp_samples: [{labels: '{alertname="QuorumSlotStalled"}', value: 1}]
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="QuorumSlotStalled"}', value: 1}
          - {labels: '{alertname="QuorumSlotRetainsWal"}', value: 1}
      - expr: *firing
        eval_time: 53m
        exp_samples:
          - {labels: '{alertname="QuorumSlotStalled"}', value: 1}
          - {labels: '{alertname="QuorumSlotRetainsWal"}', value: 1}
          - {labels: '{alertname="QuorumSlotFillsDisk"}', value: 1}

  - name: first one node cannot serve a slot, then none can
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="a"}', values: 1+0x30}
      - {series: 'pg_quorum_slot_can_serve{job="j",instance="a",slot_name="s",kind="cluster",node_name="n1"}', values: 0+0x30}
      - {series: 'pg_quorum_slot_can_serve{job="j",instance="a",slot_name="s",kind="cluster",node_name="n2"}', values: 1+0x10 0+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 7m
        exp_samples: [{labels: '{alertname="QuorumSlotNodeCannotServe",node_name="n1"}', value: 1}]
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="QuorumSlotUnavailable"}', value: 1}]

  - name: a node that is down raises only its own alert
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="a"}', values: 1+0x30}
      - {series: 'pg_quorum_trouble_active{job="j",instance="a",node_name="n1",trouble="unreachable"}', values: 1+0x30}
      - {series: 'pg_quorum_slot_can_serve{job="j",instance="a",slot_name="s",kind="cluster",node_name="n1"}', values: 0+0x30}
      - {series: 'pg_quorum_slot_can_serve{job="j",instance="a",slot_name="s",kind="cluster",node_name="n2"}', values: 1+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="QuorumNodeUnreachable",node_name="n1"}', value: 1}]
