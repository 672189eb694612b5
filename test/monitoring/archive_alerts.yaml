# For "promtool test rules": the alerts on WAL archiving.  test/tap/operations/backups_after_loss.pl tests their query.
rule_files: [../../monitoring/alarms.yaml]
evaluation_interval: 1m
tests:
  - name: the loss of a node raises nothing while another archives
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n1",node_name="n1"}', values: 1+0x7 stale}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n1",node_name="n1"}', values: 1+0x7 stale}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n1",node_name="n1"}', values: 0+0x7 stale}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n2",node_name="n2"}', values: 0+0x20}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, node_name) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}

  - name: a single archiving node is a warning, and its loss is critical
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n1",node_name="n1"}', values: 1+0x7 stale}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n1",node_name="n1"}', values: 1+0x7 stale}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n1",node_name="n1"}', values: 0+0x7 stale}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n2",node_name="n2"}', values: 0+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n2",node_name="n2"}', values: 0+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorumNodeNotArchiving",node_name="n2"}', value: 1}]
      - {expr: *firing, eval_time: 12m, exp_samples: []}
      - expr: *firing
        eval_time: 14m
        exp_samples: [{labels: '{alertname="QuorumNotArchiving"}', value: 1}]

  - name: two archiving nodes are enough
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n1",node_name="n1"}', values: 0+0x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n2",node_name="n2"}', values: 0+0x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n3",node_name="n3"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n3",node_name="n3"}', values: 0+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n3",node_name="n3"}', values: 0+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: one archiver fails
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n1",node_name="n1"}', values: 0+60x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n2",node_name="n2"}', values: 0+0x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n3",node_name="n3"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n3",node_name="n3"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n3",node_name="n3"}', values: 0+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples: [{labels: '{alertname="QuorumNodeNotArchiving",node_name="n1"}', value: 1}]

  - name: all archivers fail, which is one alert until they recover
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n1",node_name="n1"}', values: 0+60x12 0+0x8}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n2",node_name="n2"}', values: 0+60x12 0+0x8}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples: [{labels: '{alertname="QuorumNotArchiving"}', value: 1}]
      - {expr: *firing, eval_time: 14m, exp_samples: []}

  - name: the archive of a node that is cut off or does not apply does not count
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n1",node_name="n1"}', values: 0+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n1",node_name="n1"}', values: 0+0x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n2",node_name="n2"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n2",node_name="n2"}', values: 0+0x20}
      - {series: 'pg_quorum_node_lag_seconds{job="j",instance="n2",node_name="n2"}', values: 400+60x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n3",node_name="n3"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n3",node_name="n3"}', values: 0+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n3",node_name="n3"}', values: 0+0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorumNotArchiving"}', value: 1}]

  - name: a cluster without a quorum has its own alert
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="n1",node_name="n1"}', values: 0+0x20}
      - {series: 'pg_quorum_archive_enabled{job="j",instance="n1",node_name="n1"}', values: 1+0x20}
      - {series: 'pg_quorum_archive_delay_seconds{job="j",instance="n1",node_name="n1"}', values: 0+0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="QuorumLost"}', value: 1}]

  - name: backups that go on failing are a warning; test/deploy/chart_lifecycle.py tests the query
    interval: 1m
    input_series:
      - {series: 'pg_quorum_backup_failing{job="j",instance="n1"}', values: 1+0x5 0+0x3 1+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}
      - expr: *firing
        eval_time: 26m
        exp_samples: [{labels: '{alertname="QuorumBackupFailing"}', value: 1}]
