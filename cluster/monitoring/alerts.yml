# Each control node reports the whole cluster, so the rules take the maximum and never the sum of the control nodes.
# The condition on the leader contact excludes a control node with an outdated state. One Prometheus job is one cluster.
# ring decides what a problem is. The other rules cover what its list lacks, such as a lost quorum.
groups:
  - name: ring
    rules:
      - alert: RingCriticalProblem
        expr: >-
          max by (job, kind, namespace, subject) (ring_problem{severity="critical"}
          and on (job, instance) ring_leader_contact_age_milliseconds < 10000)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.subject }} has the problem {{ $labels.kind }}."
          next_step: Run `ring status`. It shows the cause and the next command.

      - alert: RingProblem
        expr: >-
          max by (job, kind, namespace, subject) (ring_problem{severity="warning",
          kind!~"worker_degraded|route_broken|ingress_fault|node_fault|image_missing|node_overloaded|heartbeat_failing",
          kind!~"job_failed|update_stuck|canary_waits|route_slow|runtime_unusable|drill|no_backup"}
          and on (job, instance) ring_leader_contact_age_milliseconds < 10000)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.subject }} has the problem {{ $labels.kind }}."
          next_step: Run `ring status`. It shows the cause and the next command.

      - alert: RingLastingProblem
        expr: >-
          max by (job, kind, namespace, subject) (ring_problem{
          kind=~"worker_degraded|route_broken|ingress_fault|node_fault|image_missing|node_overloaded|heartbeat_failing"}
          and on (job, instance) ring_leader_contact_age_milliseconds < 10000)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.subject }} has the problem {{ $labels.kind }}."
          next_step: Run `ring status`. It shows the cause and the next command.

      - alert: RingControlNodeDown
        expr: up{job=~"ring.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot scrape control node {{ $labels.instance }}.
          next_step: Run `ring cluster status`, and `journalctl -u ring-server` on the host.

      - alert: RingNoLeader
        expr: min by (job) (ring_leader_contact_age_milliseconds) > 10000 or max by (job) (ring_raft_has_leader) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The cluster has no working leader and accepts no changes.
          next_step: Start the stopped control nodes, and check the network between them.

      - alert: RingLeaderContactLost
        expr: ring_leader_contact_age_milliseconds > 10000
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Control node {{ $labels.instance }} has no contact with a leader.
          next_step: Run `ring cluster members`, and check the cluster port of this host.

      - alert: RingFrequentElections
        expr: max by (job) (changes(ring_raft_term[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: The cluster had more than three elections in 15 minutes.
          next_step: Check the disk latency, CPU load and network of the control nodes.

      - alert: RingMetricsTokenRejected
        expr: ring_nodes{status="ready"} > 0 unless on (job, instance) ring_node_ready
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Scrapes of {{ $labels.instance }} lack permissions, so most alerts cannot fire.
          next_step: Give Prometheus a valid token with the scopes deployments:read and nodes:read.

      - alert: RingNodeMetricsMissing
        expr: >-
          max by (job, node) (ring_node_metrics_up) == 0 and max by (job, node) (ring_node_ready
          and on (job, instance) ring_leader_contact_age_milliseconds < 10000) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} reports no usage.
          next_step: Upgrade its agent, or read the log of the agent.

      - alert: RingScheduleLate
        expr: >-
          max by (job, namespace, deployment) (ring_schedule_lateness_seconds
          and on (job, instance) ring_leader_contact_age_milliseconds < 10000) > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A run of {{ $labels.namespace }}/{{ $labels.deployment }} is more than five minutes late.
          next_step: Run `ring schedule runs {{ $labels.deployment }} -n {{ $labels.namespace }}`, and inspect the waiting run.
