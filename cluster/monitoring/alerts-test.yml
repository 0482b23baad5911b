# Run: promtool test rules alerts-test.yml
rule_files: [alerts.yml]
tests:
  - name: three control nodes give one alert for each problem
    interval: 1m
    input_series:
      - series: ring_leader_contact_age_milliseconds{job="ring",instance="c1"}
        values: 5+0x20
      - series: ring_problem{job="ring",instance="c1",kind="worker_down",severity="critical",subject="a"}
        values: 1+0x20
      - series: ring_leader_contact_age_milliseconds{job="ring",instance="c2"}
        values: 5+0x20
      - series: ring_problem{job="ring",instance="c2",kind="worker_down",severity="critical",subject="a"}
        values: 1+0x20
      - series: ring_leader_contact_age_milliseconds{job="ring",instance="c3"}
        values: 5+0x20
      - series: ring_problem{job="ring",instance="c3",kind="worker_down",severity="critical",subject="a"}
        values: 1+0x20
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RingCriticalProblem"}', value: 1 }
  - name: each kind waits for its time, and some never alert
    interval: 1m
    input_series:
      - series: ring_leader_contact_age_milliseconds{job="ring",instance="c1"}
        values: 5+0x20
      - series: ring_problem{job="ring",instance="c1",kind="run_failed",severity="warning",subject="a"}
        values: 1+0x20
      - series: ring_problem{job="ring",instance="c1",kind="worker_degraded",severity="warning",subject="a"}
        values: 1+0x20
      - series: ring_problem{job="ring",instance="c1",kind="canary_waits",severity="warning",subject="a"}
        values: 1+0x20
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="RingProblem"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RingProblem"}', value: 1 }
          - { labels: '{alertname="RingLastingProblem"}', value: 1 }
  - name: an outdated control node causes no alert of a problem
    interval: 1m
    input_series:
      - series: ring_leader_contact_age_milliseconds{job="ring",instance="c1"}
        values: 5+0x20
      - series: ring_leader_contact_age_milliseconds{job="ring",instance="c2"}
        values: 99000+0x20
      - series: ring_problem{job="ring",instance="c2",kind="node_down",severity="critical",subject="a"}
        values: 1+0x20
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RingLeaderContactLost"}', value: 1 }
  - name: a lost quorum is reported
    interval: 1m
    input_series:
      - series: ring_leader_contact_age_milliseconds{job="ring",instance="c1"}
        values: 99000+0x20
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RingLeaderContactLost"}', value: 1 }
          - { labels: '{alertname="RingNoLeader"}', value: 1 }
