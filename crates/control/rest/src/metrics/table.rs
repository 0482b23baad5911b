//! The table of all metrics. Names, types and labels stay compatible between releases.

use ring_types::metrics::{MetricFamily, MetricKind, Sample, SampleValue};

macro_rules! metrics {
    ($($metric:ident = $name:literal, $kind:ident, $labels:expr, $help:literal;)*) => {
        /// A row of the table.
        #[derive(Clone, Copy, Debug)]
        pub(super) enum Metric { $($metric),* }

        const LABELS: &[&[&str]] = &[$($labels),*];

        impl Default for Table {
            fn default() -> Self {
                Self(vec![$(MetricFamily { name: $name, help: $help, kind: MetricKind::$kind, samples: Vec::new() }),*])
            }
        }
    };
}

const DEPLOYMENT: &[&str] = &["deployment", "namespace", "runtime"];

metrics! {
    // Control node
    RaftTerm = "ring_raft_term", Gauge, &[], "Current Raft term of this member";
    RaftIsLeader = "ring_raft_is_leader", Gauge, &[], "1 on the leader";
    RaftHasLeader = "ring_raft_has_leader", Gauge, &[], "1 if this member knows a leader";
    RaftVoters = "ring_raft_voters", Gauge, &[], "Number of voters";
    RaftLearners = "ring_raft_learners", Gauge, &[], "Number of learners";
    RaftLastLogIndex = "ring_raft_last_log_index", Gauge, &[], "Index of the last log entry";
    RaftCommittedIndex = "ring_raft_committed_index", Gauge, &[], "Index of the last committed log entry";
    RaftAppliedIndex = "ring_raft_applied_index", Gauge, &[], "Index of the last applied log entry";
    RaftSnapshotIndex = "ring_raft_snapshot_index", Gauge, &[], "Index of the last log entry in the Raft snapshot";
    LeaderContactAge = "ring_leader_contact_age_milliseconds", Gauge, &[], "Time since the last leader contact";
    AgentSessions = "ring_agent_sessions", Gauge, &[], "Agent sessions on this control node";
    AgentReportsRefused = "ring_agent_reports_refused_total", Counter, &[],
        "Rejected reports of agents about instances of other nodes";
    RequestsRefused = "ring_requests_refused_total", Counter, &["limit"], "Rejected requests and connections, by limit";
    RuntimeLastRefresh = "ring_runtime_last_refresh_seconds", Gauge, &[],
        "End of the last round of requests to the agents, as Unix time, or 0";
    ImageStoreBytes = "ring_image_store_bytes", Gauge, &[], "Compressed size of the stored images on this control node";
    ImageStoreQuota = "ring_image_store_quota_bytes", Gauge, &[], "Limit of ring_image_store_bytes";
    ImageStoreMissing = "ring_image_store_missing_blobs", Gauge, &[], "Blobs of stored images that this control node lacks";
    ImageStoreDamaged = "ring_image_store_damaged_blobs_total", Counter, &[], "Damaged blobs that this control node has found";
    // Cluster
    Deployments = "ring_deployments", Gauge, &["status"], "Deployments, including ended jobs; schedules count as pending";
    DeploymentsByStatus = "ring_deployments_by_status", Gauge, &["status"], "The same values as ring_deployments";
    Instances = "ring_instances", Gauge, &["state"], "Instances";
    InstancesPending = "ring_instances_pending", Gauge, &["reason"], "Instances without a node";
    Nodes = "ring_nodes", Gauge, &["status"], "Nodes";
    EventsByStatus = "ring_events_by_status", Gauge, &["status"], "Webhook deliveries that are pending or dead";
    Restarts = "ring_restarts_total", Counter, &[], "Restarts after crashes";
    OomKills = "ring_oom_kills_total", Counter, &[], "Instances that the kernel ended for lack of memory";
    SchedulingLatency = "ring_scheduling_latency_seconds", Histogram, &[],
        "Time from the creation of a deployment to its first placement";
    InstanceStart = "ring_instance_start_seconds", Histogram, &[], "Time from the placement of an instance to its start";
    Problem = "ring_problem", Gauge, &["kind", "severity", "namespace", "subject"],
        "Problems of a subject, as in ring status; absent if there are none";
    // Deployments
    DeploymentInstances = "ring_deployment_instances", Gauge, DEPLOYMENT, "Running instances";
    DeploymentReadyReplicas = "ring_deployment_ready_replicas", Gauge, DEPLOYMENT, "Ready instances of a worker";
    DeploymentDesiredReplicas = "ring_deployment_desired_replicas", Gauge, DEPLOYMENT, "Requested instances of a worker";
    DeploymentPendingInstances = "ring_deployment_pending_instances", Gauge, &["deployment", "namespace", "runtime", "reason"],
        "Instances without a node; absent if there are none";
    DeploymentRestarts = "ring_deployment_restarts_total", Counter, DEPLOYMENT, "Restarts after crashes";
    DeploymentOomKills = "ring_deployment_oom_kills_total", Counter, DEPLOYMENT,
        "Instances that the kernel ended for lack of memory";
    DeploymentCpuUsagePercent = "ring_deployment_cpu_usage_percent", Gauge, DEPLOYMENT,
        "CPU usage between two measurements; 100 is one processor";
    DeploymentMemoryUsage = "ring_deployment_memory_usage_bytes", Gauge, DEPLOYMENT, "Memory usage without reclaimable caches";
    DeploymentMemoryLimit = "ring_deployment_memory_limit_bytes", Gauge, DEPLOYMENT,
        "Sum of the memory limits, if each measured instance has one";
    DeploymentNetworkRx = "ring_deployment_network_rx_bytes_total", Counter, DEPLOYMENT,
        "Received bytes of instances with their own network";
    DeploymentNetworkTx = "ring_deployment_network_tx_bytes_total", Counter, DEPLOYMENT,
        "Sent bytes of instances with their own network";
    ScheduleLateness = "ring_schedule_lateness_seconds", Gauge, DEPLOYMENT,
        "Age of the oldest scheduled time that waits for its start, or 0";
    ScheduleLastRunFailed = "ring_schedule_last_run_failed", Gauge, DEPLOYMENT, "1 if the newest ended run has failed";
    // Nodes
    NodeReady = "ring_node_ready", Gauge, &["node"], "1 if the node has the status ready";
    NodeProblems = "ring_node_problems", Gauge, &["node", "kind"], "Problems of the node; absent if there are none";
    NodeMetricsUp = "ring_node_metrics_up", Gauge, &["node"], "1 if the agent answered the last request for metrics";
    NodeCpuUsagePercent = "ring_node_cpu_usage_percent", Gauge, &["node"], "CPU usage of the host; 100 is all processors";
    NodeCpuUsageCores = "ring_node_cpu_usage_cores", Gauge, &["node"], "Processors in use on the host";
    NodeCpuAllocatedCores = "ring_node_cpu_allocated_cores", Gauge, &["node"], "Processors that instances reserve";
    NodeCpuCapacityCores = "ring_node_cpu_capacity_cores", Gauge, &["node"], "Processors that instances can reserve";
    NodeMemoryUsage = "ring_node_memory_usage_bytes", Gauge, &["node"], "Memory usage of the host without reclaimable caches";
    NodeMemoryTotal = "ring_node_memory_total_bytes", Gauge, &["node"], "Memory of the host";
    NodeMemoryAllocated = "ring_node_memory_allocated_bytes", Gauge, &["node"], "Memory that instances reserve";
    NodeMemoryCapacity = "ring_node_memory_capacity_bytes", Gauge, &["node"], "Memory that instances can reserve";
    NodeDiskFree = "ring_node_disk_free_bytes", Gauge, &["node", "path"], "Free space of a disk with data of the agent or an engine";
    NodeDiskTotal = "ring_node_disk_total_bytes", Gauge, &["node", "path"], "Used and free space of that disk";
    TunnelUp = "ring_tunnel_up", Gauge, &["node"], "1 if the node reports a tunnel device without a problem";
    TunnelPeers = "ring_tunnel_peers", Gauge, &["node"], "Peers of the node";
    TunnelPeersDown = "ring_tunnel_peers_down", Gauge, &["node"], "Peers that do not answer probes";
    TunnelHandshakeAge = "ring_tunnel_handshake_age_seconds", Gauge, &["node"],
        "Longest time since the last handshake, among peers that had one";
    // Ingress
    IngressUp = "ring_ingress_up", Gauge, &["node"], "1 if the ingress node reports an open port";
    IngressConnections = "ring_ingress_connections", Gauge, &["node"], "Open client connections";
    RouteRequests = "ring_route_requests_total", Counter, &["node", "route"], "Requests, or connections of a TCP route";
    RouteErrors = "ring_route_errors_total", Counter, &["node", "route"], "Requests or connections that no instance answered";
    RouteActiveRequests = "ring_route_active_requests", Gauge, &["node", "route"], "Requests or connections in progress";
    RouteResponses = "ring_route_responses_total", Counter, &["node", "route", "status"],
        "Responses, by status class such as 2xx";
    RouteDuration = "ring_route_duration_seconds", Histogram, &["node", "route"], "Time until the response header";
    CertificateStart = "ring_certificate_start_timestamp_seconds", Gauge, &["host"], "Start of the validity, as Unix time";
    CertificateExpiry = "ring_certificate_expiry_timestamp_seconds", Gauge, &["host"], "End of the validity, as Unix time";
    CertificateFailed = "ring_certificate_failed", Gauge, &["host"], "1 if the certificate has an error or has expired";
    BackupSuccess = "ring_backup_success_timestamp_seconds", Gauge, &["namespace", "volume"], "End of the last stored backup, as Unix time";
    BackupProblem = "ring_backup_problem", Gauge, &["namespace", "volume"], "1 if backups have failed, are late or cannot run";
    ClusterBackupSuccess = "ring_cluster_backup_success_timestamp_seconds", Gauge, &["target"],
        "End of the last stored snapshot, as Unix time";
    ClusterBackupProblem = "ring_cluster_backup_problem", Gauge, &["target"], "1 if snapshots have failed, are late or cannot run";
}

/// All metrics with the samples of one scrape.
pub(super) struct Table(Vec<MetricFamily>);

impl Table {
    /// Adds a series. `labels` has the values in the order of the row.
    pub(super) fn sample(&mut self, metric: Metric, labels: &[&str], value: SampleValue) {
        let names = LABELS[metric as usize];
        debug_assert_eq!(names.len(), labels.len(), "labels of {metric:?}");
        let labels = names.iter().zip(labels).map(|(&name, &value)| (name, value.to_owned())).collect();
        self.0[metric as usize].samples.push(Sample { labels, value });
    }

    pub(super) fn float(&mut self, metric: Metric, labels: &[&str], value: f64) {
        self.sample(metric, labels, SampleValue::Number(value));
    }

    pub(super) fn integer(&mut self, metric: Metric, labels: &[&str], value: impl Into<u64>) {
        let value: u64 = value.into();
        self.float(metric, labels, value as f64);
    }

    /// Adds milliseconds as seconds, or millicores as processors.
    pub(super) fn thousandths(&mut self, metric: Metric, labels: &[&str], value: u64) {
        self.float(metric, labels, value as f64 / 1000.0);
    }

    pub(super) fn into_families(self) -> Vec<MetricFamily> {
        self.0
    }
}
