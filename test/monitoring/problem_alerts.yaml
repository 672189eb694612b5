# For "promtool test rules": the alert on quorum.problems, which waits for five minutes.
rule_files: [../../monitoring/alarms.yaml]
evaluation_interval: 1m
tests:
  - name: a problem that lasts raises one alert for its node, although two nodes report it, until it is cured
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="a"}', values: 1+0x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="b"}', values: 1+0x20}
      - {series: 'pg_quorum_problems_reported{job="j",instance="a",node_name="n1"}', values: 0+0x20}
      - {series: 'pg_quorum_problems_reported{job="j",instance="a",node_name="n2"}', values: 2+0x10 0+0x10}
      - {series: 'pg_quorum_problems_reported{job="j",instance="b",node_name="n2"}', values: 2+0x10 0+0x10}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, node_name) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorumNodeHasProblem",node_name="n2"}', value: 1}]
      - {expr: *firing, eval_time: 12m, exp_samples: []}

  - name: short problems raise nothing, and neither does the view of a node without a quorum
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="a"}', values: 1+0x20}
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="b"}', values: 0+0x20}
      - {series: 'pg_quorum_problems_reported{job="j",instance="a",node_name="n1"}', values: 1+0x3 0 1+0x3 0+0x10}
      - {series: 'pg_quorum_problems_reported{job="j",instance="b",node_name="n2"}', values: 1+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 8m, exp_samples: []}

  - name: the alert names the database, and its five minutes do not begin again when that changes
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="a"}', values: 1+0x20}
      - {series: 'pg_quorum_problems_reported{job="j",instance="a",node_name="n2",database="crm"}', values: 1+0x2 stale}
      - {series: 'pg_quorum_problems_reported{job="j",instance="a",node_name="n2",database="shop"}', values: _x3 1+0x10}
    alert_rule_test:
      - eval_time: 6m
        alertname: QuorumNodeHasProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: j, node_name: n2}
            exp_annotations:
              summary: Node n2 would be a poor leader.
              description: See quorum.problems for the cause and its remedy. It concerns database shop.

  - name: a cluster of several nodes that tolerates no failure raises an alert, and a single node does not
    interval: 1m
    input_series:
      - {series: 'pg_quorum_status_has_quorum{job="j",instance="a"}', values: 1+0x20}
      - {series: 'pg_quorum_cluster_members{job="j",instance="a"}', values: 3+0x20}
      - {series: 'pg_quorum_cluster_failures_tolerated{job="j",instance="a"}', values: 0+0x10 1+0x10}
      - {series: 'pg_quorum_status_has_quorum{job="single",instance="b"}', values: 1+0x20}
      - {series: 'pg_quorum_cluster_members{job="single",instance="b"}', values: 1+0x20}
      - {series: 'pg_quorum_cluster_failures_tolerated{job="single",instance="b"}', values: 0+0x20}
    promql_expr_test:
      - {expr: &jobs 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - expr: *jobs
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorumNoFailureTolerated",job="j"}', value: 1}]
      - {expr: *jobs, eval_time: 12m, exp_samples: []}
