// Generated from /openapi.json by `npm run types`.
export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        Applied: {
            id: string;
            label: string;
            name: string;
            namespace: string;
            outcome: components["schemas"]["ApplyOutcome"];
            warnings?: string[];
        };
        ApplyAnswer: components["schemas"]["ApplyReply"] | components["schemas"]["PlanReply"];
        ApplyOutcome: "created" | "updated" | "replaced" | "restored" | "unchanged";
        ApplyReply: {
            deployments: components["schemas"]["Applied"][];
            outdated?: components["schemas"]["Outdated"][];
            revision: number;
        };
        ApplyRequest: {
            configs?: Record<string, unknown>;
            deployments: Record<string, unknown>;
            namespaces?: Record<string, unknown>;
        };
        AuditEntry: {
            action: string;
            address?: string;
            at: string;
            code?: string | null;
            count: number;
            message?: string | null;
            more?: number;
            namespace?: string | null;
            objects?: components["schemas"]["AuditObject"][];
            outcome: components["schemas"]["AuditOutcome"];
            revision: number;
            served_by?: string;
            token?: string;
            token_id?: string | null;
            user?: string;
            user_id?: string | null;
        };
        AuditObject: {
            id?: string;
            kind: string;
            name?: string;
            outcome?: string;
        };
        AuditOutcome: "allowed" | "refused";
        AuthorityPhase: "trust" | "renew";
        AuthorityRotation: {
            missing: string[];
            missing_count: number;
            next: string;
            phase: components["schemas"]["AuthorityPhase"];
            started_at: string;
        };
        Certificate: {
            error?: string | null;
            host: string;
            issuer?: string | null;
            names: string[];
            namespace: string;
            next_step?: string | null;
            not_after?: string | null;
            not_before?: string | null;
            renew_at?: string | null;
            retry_at?: string | null;
            secret?: string | null;
            source: string;
            status: components["schemas"]["CertificateStatus"];
        };
        CertificateStatus: "pending" | "valid" | "failed" | "expired";
        ChangePassword: {
            current_password: string;
            new_password: string;
            revoke_tokens?: boolean;
        };
        ChangeUser: {
            password?: string | null;
            revoke_tokens?: boolean;
            role?: components["schemas"]["Role"] | null;
            username?: string | null;
        };
        ClusterStatus: {
            authority?: string;
            authority_rotation?: components["schemas"]["AuthorityRotation"] | null;
            generation?: string;
            id: string;
            lagging?: string[];
            leader?: number | null;
            level?: number;
            level_of_release?: number;
            member: number;
            members: components["schemas"]["Member"][];
            nodes: components["schemas"]["NodeCounts"];
            quorum: boolean;
            revision: number;
            server_version?: string;
            state_digest: string;
        };
        Config: {
            binary?: {
                [key: string]: string;
            };
            created_at?: string | null;
            data?: {
                [key: string]: string;
            };
            id: string;
            labels?: {
                [key: string]: string;
            };
            name: string;
            namespace: string;
            updated_at?: string | null;
            version?: number;
        };
        ConfigureIngress: {
            acme_ca?: string | null;
            acme_directory?: string | null;
            acme_eab_key_id?: string | null;
            acme_eab_secret?: string | null;
            acme_email?: string | null;
            dns_check?: boolean | null;
            proxy_protocol?: boolean | null;
            takeover_ports?: string | null;
            tcp_ports?: string | null;
            trusted_headers?: string[] | null;
            trusted_proxies?: string[] | null;
        };
        ConfigureNetwork: {
            enabled: boolean;
            node_prefix?: number | null;
            range?: string | null;
        };
        Control: {
            started: components["schemas"]["Started"];
        } | {
            resize: components["schemas"]["TerminalSize"];
        } | {
            close: boolean;
        } | {
            taken: number;
        } | {
            exit_code: number;
        } | {
            error: components["schemas"]["Problem"];
        };
        CreateJoinToken: {
            expires_in?: string | null;
            role: components["schemas"]["JoinRole"];
            uses?: number | null;
        };
        CreateNamespace: {
            name: string;
        };
        CreateSession: {
            password?: string | null;
            ticket?: string | null;
            token?: string | null;
            username?: string | null;
        };
        CreateToken: {
            expires_in?: string | null;
            name: string;
            namespaces?: string[];
            scopes: string[];
        };
        CreateUser: {
            password: string;
            role?: components["schemas"]["Role"];
            username: string;
        };
        CreateVolume: {
            driver?: string;
            labels?: {
                [key: string]: string;
            };
            name: string;
            namespace: string;
            node?: string | null;
            source?: string | null;
        };
        CreateWebhook: {
            events?: string[];
            secret?: string | null;
            url: string;
        };
        Delivery: {
            at: string;
            attempts: number;
            error?: string;
            failed_at?: string | null;
            id: string;
            kind: string;
            next_at?: string | null;
            number: number;
            object: components["schemas"]["HookObject"];
            state: components["schemas"]["DeliveryState"];
        };
        DeliveryState: "pending" | "dead";
        Deployment: components["schemas"]["DeploymentOptions"] & {
            allow_from?: string[];
            autoscale?: Record<string, unknown> | null;
            command?: string[];
            conditions?: string[];
            config?: Record<string, unknown>;
            created_at: string;
            depends_on?: Record<string, unknown>[];
            desired_replicas: number;
            environment?: Record<string, unknown>;
            exit_status?: components["schemas"]["ExitStatus"] | null;
            has_previous?: boolean;
            health_checks?: Record<string, unknown>[];
            id: string;
            image: string;
            image_digest?: string | null;
            indexes?: components["schemas"]["IndexCounts"] | null;
            instances?: components["schemas"]["Instance"][];
            kind: string;
            labels?: {
                [key: string]: string;
            };
            message?: string | null;
            name: string;
            namespace: string;
            network?: components["schemas"]["Network"];
            on_node_loss?: string | null;
            parent_id?: string | null;
            placement?: Record<string, unknown>;
            placement_blocked?: boolean;
            ports?: Record<string, unknown>[];
            ready_replicas?: number | null;
            reason?: string | null;
            replicas: number;
            resources?: Record<string, unknown>;
            restart?: Record<string, unknown>;
            restart_count?: number;
            retries?: number;
            rollout?: components["schemas"]["RolloutPhase"] | null;
            run?: components["schemas"]["RunOrigin"] | null;
            runtime: string;
            status: string;
            stop_grace?: string | null;
            stop_on_disconnect?: string | null;
            timeout?: string | null;
            updated_at: string;
            version?: number;
            virtual_ip?: string | null;
            volumes?: Record<string, unknown>[];
        };
        DeploymentEvent: {
            deployment_id: string;
            id: number;
            instance?: string | null;
            kind: string;
            level?: components["schemas"]["EventLevel"];
            message: string;
            node?: string | null;
            timestamp: string;
        };
        DeploymentMetrics: {
            cpu_millis: number;
            deployment_id: string;
            instances: components["schemas"]["InstanceMetrics"][];
            memory_bytes: number;
        };
        DeploymentOptions: {
            cap_add?: string[];
            cap_drop?: string[];
            completions?: number | null;
            concurrency?: Record<string, unknown> | null;
            devices?: Record<string, unknown>[];
            extra_hosts?: {
                [key: string]: string;
            };
            gpus?: number | null;
            max_failed?: number | null;
            parallelism?: number | null;
            read_only?: boolean;
            routes?: Record<string, unknown>[];
            schedule?: Record<string, unknown> | null;
            shm_size?: string | null;
            sysctls?: {
                [key: string]: string;
            };
            tmpfs?: string[];
            ulimits?: Record<string, unknown>;
        };
        Drain: {
            deadline: string;
            jobs: number;
            since: string;
            until_return?: boolean;
            workers: number;
        };
        DrainRequest: {
            deadline?: string | null;
        };
        EventLevel: "info" | "warning" | "error";
        ExitStatus: {
            code?: number | null;
            finished_at?: string | null;
            message?: string | null;
            node?: string | null;
            oom_killed: boolean;
            reason?: string | null;
            signal?: number | null;
            started_at?: string | null;
        };
        FailingCheck: {
            check: number;
            check_type: string;
            message: string;
        };
        FieldChange: {
            from: Record<string, unknown>;
            path: string;
            to: Record<string, unknown>;
        };
        FullIngressSettings: components["schemas"]["IngressSettings"] & {
            takeover_ports?: string | null;
            tcp_ports?: string | null;
            trusted_headers?: string[];
        };
        Health: {
            node?: string;
            status: string;
            version?: string;
        };
        HealthCheckResult: {
            check?: number | null;
            check_type?: string | null;
            created_at?: string | null;
            deployment_id: string;
            finished_at?: string | null;
            id: string;
            instance: string;
            message?: string | null;
            node?: string;
            started_at?: string | null;
            status: components["schemas"]["HealthCheckStatus"];
        };
        HealthCheckStatus: "success" | "failed" | "timeout" | "unreachable";
        HookObject: {
            id: string;
            name?: string | null;
            namespace?: string | null;
            type: string;
        };
        HookPayload: {
            after?: string | null;
            at: string;
            before?: string | null;
            cluster: string;
            delivery: string;
            instance?: string | null;
            kind: string;
            message?: string;
            node?: string | null;
            number: number;
            object: components["schemas"]["HookObject"];
            reason?: string;
        };
        IndexCounts: {
            active: number;
            completed: number;
            failed: number;
            pending: number;
        };
        Ingress: {
            nodes: components["schemas"]["IngressNode"][];
            settings: components["schemas"]["FullIngressSettings"];
        };
        IngressNode: {
            address: string;
            answered: boolean;
            connections: number;
            id: string;
            listening: string[];
            name: string;
            problems: string[];
        };
        IngressSettings: {
            acme_ca?: string | null;
            acme_directory: string;
            acme_eab_key_id?: string | null;
            acme_eab_secret?: string | null;
            acme_email?: string | null;
            dns_check: boolean;
            proxy_protocol: boolean;
            trusted_proxies: string[];
        };
        Instance: {
            address?: string | null;
            attempt?: number;
            created_at?: string | null;
            exit_status?: components["schemas"]["ExitStatus"] | null;
            failing_checks?: components["schemas"]["FailingCheck"][];
            gpus?: string[];
            id: string;
            message?: string | null;
            node?: string | null;
            node_id?: string | null;
            ready?: boolean;
            slot?: number;
            started_at?: string | null;
            status: string;
            stop_cause?: string | null;
        };
        InstanceMetrics: {
            error?: string | null;
            instance: string;
            node: string;
            slot: number;
            usage?: components["schemas"]["Usage"] | null;
        };
        JobIndex: {
            attempts: number;
            exit_status?: components["schemas"]["ExitStatus"] | null;
            index: number;
            instance_id?: string | null;
            node?: string | null;
            status: string;
        };
        JoinRole: "control" | "agent";
        JoinToken: {
            created_at?: string | null;
            expires_at?: string | null;
            id: string;
            join_command?: string | null;
            role: components["schemas"]["JoinRole"];
            token?: string | null;
            uses_left?: number | null;
            version?: number;
        };
        KeyRotation: {
            created_at?: string | null;
            done: boolean;
            key: number;
            left: number;
            unreadable?: string[];
        };
        ListedRoute: {
            deployment: string;
            deployment_id: string;
            host?: string | null;
            listen?: number | null;
            namespace: string;
            path?: string | null;
            port?: number | null;
            problem?: string | null;
            protocol?: string | null;
            ready: number;
            redirect?: string | null;
            route: string;
            source: string;
            tls?: string | null;
        };
        LogLine: {
            bytes?: string | null;
            gap?: boolean;
            index?: number | null;
            instance: string;
            line: string;
            node?: string;
            partial?: boolean;
            stream?: components["schemas"]["LogStream"];
            timestamp?: string | null;
        };
        LogStream: "stdout" | "stderr";
        LoginReply: {
            expires_at?: string | null;
            token: string;
            user: components["schemas"]["User"];
        };
        LoginRequest: {
            password: string;
            username: string;
        };
        Manner: "create" | "scale" | "rolling" | "replace" | "restore";
        Member: {
            address: string;
            api_address?: string;
            id: number;
            lag?: number | null;
            last_log?: number | null;
            leader: boolean;
            name: string;
            reachable?: boolean | null;
            role: components["schemas"]["MemberRole"];
        };
        MemberRole: "voter" | "learner";
        MissingAddresses: {
            deployment: string;
            instances: number;
            kind: string;
            nodes: string[];
            runtime: string;
        };
        Move: {
            deployment: string;
            from: string;
            instance: string;
            name: string;
            namespace: string;
            state: components["schemas"]["MoveState"];
            to: string;
            why?: string | null;
        };
        MoveState: "planned" | "waiting" | "starting" | "ending" | "moved" | "stayed";
        Namespace: {
            configs?: number;
            created_at?: string | null;
            deployments?: number;
            effective_security?: string | null;
            name: string;
            secrets?: number;
            security?: string | null;
            version?: number;
            volumes?: number;
        };
        NamespaceSecurity: {
            level?: string | null;
        };
        Network: {
            mode: string;
        };
        NetworkNamespace: {
            enabled: boolean;
            missing: components["schemas"]["MissingAddresses"][];
            name: string;
        };
        NetworkNode: {
            block?: string | null;
            endpoints: string[];
            id: string;
            mtu?: number | null;
            name: string;
            port?: number | null;
            problem?: string | null;
            runtimes: string[];
        };
        NetworkStatus: {
            enabled: boolean;
            namespaces: components["schemas"]["NetworkNamespace"][];
            node_prefix?: number | null;
            nodes: components["schemas"]["NetworkNode"][];
            range?: string | null;
            service_range?: string | null;
        };
        Node: {
            address?: string;
            agent_version?: string;
            capacity: Record<string, unknown>;
            created_at?: string | null;
            drain?: components["schemas"]["Drain"] | null;
            gpus?: components["schemas"]["NodeGpus"] | null;
            held?: boolean;
            hostname?: string;
            id: string;
            ingress?: boolean;
            instances?: number;
            labels?: {
                [key: string]: string;
            };
            message?: string | null;
            name: string;
            network?: components["schemas"]["NetworkNode"] | null;
            platform?: string;
            reserved?: Record<string, unknown>;
            runtimes?: Record<string, unknown>[];
            schedulable: boolean;
            status: string;
            status_since?: string | null;
            version?: number;
        };
        NodeCounts: {
            ready: number;
            total: number;
        };
        NodeData: {
            deployments: string[];
            description: string;
            namespace: string;
            slot?: number | null;
        };
        NodeDetails: components["schemas"]["Node"] & {
            control_node?: string | null;
            data?: components["schemas"]["NodeData"][];
            problems?: components["schemas"]["NodeProblem"][];
        };
        NodeDisk: {
            free_bytes: number;
            node: string;
            path: string;
            pressure: boolean;
            total_bytes: number;
        };
        NodeGpus: {
            reserved: number;
            total: number;
        };
        NodePatch: {
            drain?: components["schemas"]["DrainRequest"] | null;
            labels?: {
                [key: string]: string | null;
            };
            lost?: boolean;
            schedulable?: boolean | null;
        };
        NodeProblem: {
            kind: string;
            message: string;
            next_step: string;
            runtime?: string | null;
            since?: string | null;
            summary: string;
        };
        NodeUsage: {
            cpus: number;
            memory_total_bytes: number;
            problem?: string | null;
            samples: components["schemas"]["NodeUsageSample"][];
        };
        NodeUsageSample: {
            cpu_percent: number;
            memory_bytes: number;
            time: number;
        };
        Outdated: {
            configs: string[];
            deployment: string;
            namespace: string;
        };
        OverviewEvent: components["schemas"]["OverviewUpdate"] & {
            node_problems?: {
                [key: string]: components["schemas"]["NodeProblem"][];
            };
        };
        OverviewRow: {
            created_at: string;
            desired: number;
            exit_code?: number | null;
            id: string;
            image: string;
            is_schedule: boolean;
            kind: string;
            message?: string | null;
            name: string;
            namespace: string;
            nodes: {
                [key: string]: number;
            };
            parent_id?: string | null;
            ready: number;
            reason?: string | null;
            restarts: number;
            runtime: string;
            schedule_id?: string | null;
            status: string;
            unhealthy: number;
            updated_at: string;
        };
        OverviewUpdate: {
            complete: boolean;
            deployments: components["schemas"]["OverviewRow"][];
            nodes?: components["schemas"]["Node"][] | null;
            removed: string[];
            revision: number;
        };
        PlanReply: {
            configs?: components["schemas"]["PlannedConfig"][];
            deployments: components["schemas"]["PlannedDeployment"][];
            namespaces?: components["schemas"]["PlannedNamespace"][];
            revision: number;
        };
        PlannedConfig: {
            changes?: components["schemas"]["FieldChange"][];
            name: string;
            namespace: string;
            outcome: components["schemas"]["ApplyOutcome"];
        };
        PlannedDeployment: {
            changes?: components["schemas"]["FieldChange"][];
            current_id?: string | null;
            how?: components["schemas"]["Manner"] | null;
            kind: string;
            label: string;
            name: string;
            namespace: string;
            outcome: components["schemas"]["ApplyOutcome"];
            placement?: components["schemas"]["PlannedInstance"][];
            waits_for?: string | null;
            warnings?: string[];
        };
        PlannedInstance: {
            node?: string | null;
            reason?: string | null;
            slot: number;
        };
        PlannedNamespace: {
            name: string;
            outcome: components["schemas"]["ApplyOutcome"];
        };
        Problem: {
            code?: string;
            detail?: string;
            hint?: string | null;
            missing?: string[];
            status?: number;
            title?: string;
            type?: string;
            violations?: Record<string, unknown>[];
        };
        Prune: {
            all?: boolean;
        };
        PruneImages: {
            all?: boolean;
            dry_run?: boolean;
            follow?: number | null;
        };
        PruneReply: {
            deleted: string[];
            names?: string[];
            revision: number;
        };
        PrunedImage: {
            last_used?: string | null;
            name: string;
            runtime: string;
            size_bytes: number;
        };
        PrunedImages: {
            count: number;
            done: boolean;
            errors: string[];
            freed_bytes: number;
            id: number;
            images: components["schemas"]["PrunedImage"][];
        };
        PutConfig: {
            binary?: {
                [key: string]: string;
            };
            data?: {
                [key: string]: string;
            };
            labels?: {
                [key: string]: string;
            };
            name: string;
            namespace: string;
        };
        PutSecret: {
            name: string;
            namespace: string;
            value?: string | null;
            value_base64?: string | null;
        };
        Rebalance: {
            moves: components["schemas"]["Move"][];
            revision?: number;
            under_way: components["schemas"]["Move"][];
        };
        RebalanceRequest: {
            deadline?: string | null;
        };
        Redelivered: {
            redelivered: number;
            revision: number;
        };
        RevisionReply: {
            revision: number;
        };
        Role: "viewer" | "operator" | "admin";
        RolloutPhase: "progressing" | "completed" | "failed";
        RunOrigin: {
            manual: boolean;
            schedule: string;
            scheduled_at: string;
        };
        ScaleDeployment: {
            replicas: number;
        };
        Schedule: {
            cron: string;
            id: string;
            name: string;
            namespace: string;
            next_run_at?: string | null;
            overlap: string;
            runs: components["schemas"]["ScheduleRun"][];
            suspended: boolean;
            timezone: string;
        };
        ScheduleRun: {
            exit_status?: components["schemas"]["ExitStatus"] | null;
            id: string;
            manual: boolean;
            name: string;
            reason?: string | null;
            scheduled_at: string;
            status: string;
        };
        Secret: {
            created_at?: string | null;
            id: string;
            name: string;
            namespace: string;
            updated_at?: string | null;
            version?: number;
        };
        Session: {
            namespaces?: string[] | null;
            node: string;
            peers: components["schemas"]["SessionPeer"][];
            proxied: boolean;
            role: components["schemas"]["Role"];
            scopes?: string[] | null;
            ticket?: string | null;
            username: string;
            version: string;
        };
        SessionPeer: {
            name: string;
            url: string;
        };
        SetIngressRole: {
            enabled: boolean;
        };
        SetNamespaceNetwork: {
            enabled: boolean;
        };
        StartDeployment: {
            empty?: boolean;
            slot?: number | null;
        };
        StartRun: {
            environment?: {
                [key: string]: string;
            };
        };
        Started: {
            input_window: number;
            instance: string;
            node: string;
            others: number;
        };
        TerminalSize: {
            columns: number;
            rows: number;
        };
        Token: {
            created_at?: string | null;
            expires_at?: string | null;
            id: string;
            last_used_at?: string | null;
            name: string;
            namespaces?: string[];
            scopes: string[];
            token?: string | null;
            user?: string;
            version?: number;
        };
        TransferLeader: {
            to?: number | null;
        };
        TunnelPeer: {
            endpoint?: string | null;
            inbound: boolean;
            large_packets?: boolean | null;
            last_handshake?: string | null;
            name: string;
            node: string;
            outbound: boolean;
            port: number;
            problem?: string | null;
            received: number;
            round_trip?: string | null;
            sent: number;
        };
        Tunnels: {
            device?: string | null;
            peers: components["schemas"]["TunnelPeer"][];
            port?: number | null;
            problem?: string | null;
        };
        Usage: {
            at: string;
            block_read_bytes?: number | null;
            block_written_bytes?: number | null;
            cpu_millis: number;
            cpu_time_us: number;
            memory_bytes: number;
            memory_limit_bytes?: number | null;
            network_received_bytes?: number | null;
            network_sent_bytes?: number | null;
            processes?: number | null;
        };
        User: {
            created_at?: string | null;
            id: string;
            role: components["schemas"]["Role"];
            updated_at?: string | null;
            username: string;
            version?: number;
        };
        Volume: {
            created_at?: string | null;
            driver: string;
            id: string;
            labels?: {
                [key: string]: string;
            };
            name: string;
            namespace: string;
            node?: string | null;
            node_id?: string | null;
            source?: string | null;
            stored_by_id?: boolean;
            updated_at?: string | null;
            used_by?: string[];
            version?: number;
        };
        Webhook: {
            created_at?: string | null;
            created_by?: string;
            dead?: number;
            delivered?: number;
            delivered_at?: string | null;
            dropped?: number;
            dropped_at?: string | null;
            events: string[];
            id: string;
            pending?: number;
            secret?: string | null;
            url: string;
            version?: number;
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type $defs = Record<string, never>;
export type operations = Record<string, never>;
