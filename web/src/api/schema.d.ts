// Generated from /openapi.json by `npm run types`.
export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        AbortRelease: {
            dry_run?: boolean;
            if_release?: number | null;
        };
        AdoptCopy: {
            copy?: string | null;
            undo?: boolean;
        };
        Applied: components["schemas"]["Warnings"] & {
            id: components["schemas"]["Id"];
            label: string;
            name: string;
            namespace: string;
            outcome: components["schemas"]["ApplyOutcome"];
        };
        AppliedRelease: {
            created: boolean;
            left?: components["schemas"]["ReleaseChange"][];
            name: string;
            namespace: string;
            number: number;
        };
        AppliedSecret: {
            changed: boolean;
            name: string;
            namespace: string;
        };
        ApplyAnswer: components["schemas"]["ApplyReply"] | components["schemas"]["PlanReply"];
        ApplyOutcome: "created" | "updated" | "replaced" | "restored" | "unchanged";
        ApplyReply: {
            consequences?: components["schemas"]["Consequence"][];
            deployments: components["schemas"]["Applied"][];
            outdated?: components["schemas"]["Outdated"][];
            release?: components["schemas"]["AppliedRelease"] | null;
            reruns?: components["schemas"]["Id"][] | null;
            revision: number;
            secrets?: components["schemas"]["AppliedSecret"][];
        };
        ApplyRequest: components["schemas"]["Manifest"] | components["schemas"]["ManifestDeployment"];
        AuditEntry: {
            action: string;
            address?: string;
            at: components["schemas"]["Timestamp"];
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
            token_id?: components["schemas"]["Id"] | null;
            user?: string;
            user_id?: components["schemas"]["Id"] | null;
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
            started_at: components["schemas"]["Timestamp"];
        };
        Autoscale: {
            max: number;
            min: number;
            target_cpu: number;
        };
        Backup: {
            content?: string | null;
            created_at: components["schemas"]["Timestamp"];
            doubtful?: boolean;
            earlier?: boolean;
            id: string;
            manual?: boolean;
            mode?: components["schemas"]["BackupMode"] | null;
            preferred?: boolean;
            size_bytes: number;
            target: string;
            unverified?: boolean;
        };
        BackupKey: {
            password: string;
            repository: string;
        };
        BackupMode: "live" | "pause" | "dump";
        BackupStatus: {
            error?: string | null;
            incomplete?: boolean;
            last_attempt_at?: components["schemas"]["Timestamp"] | null;
            last_success_at?: components["schemas"]["Timestamp"] | null;
            late: boolean;
            problem?: string | null;
            retention_shortens_at?: components["schemas"]["Timestamp"] | null;
            schedule?: string | null;
            target: string;
            unverified?: boolean;
        };
        BackupTarget: {
            created_at: components["schemas"]["Timestamp"];
            drill?: boolean;
            location: string;
            name: string;
            snapshot_pending: boolean;
            snapshots?: components["schemas"]["BackupStatus"] | null;
            suspended: boolean;
        };
        Blob: {
            digest: string;
            size: number;
        };
        BlobUpload: {
            digest: string;
            offset: number;
        };
        Canary: {
            canary: components["schemas"]["CanaryVersion"];
            max_error_rate: string;
            name: string;
            namespace: string;
            observed_since?: components["schemas"]["Timestamp"] | null;
            phase: components["schemas"]["CanaryPhase"];
            previous: components["schemas"]["CanaryVersion"];
            release?: string | null;
            silent_nodes?: string[];
            until?: components["schemas"]["Timestamp"] | null;
            weight: number;
        };
        CanaryPhase: "starting" | "observing" | "awaiting_promotion" | "promoted";
        CanaryVersion: {
            errors: number;
            id: components["schemas"]["Id"];
            image: string;
            ready: number;
            replicas: number;
            requests: number;
        };
        Cause: "starting" | "running" | "queued" | "dependency" | "predecessor" | "no_capacity" | "unproven" | "updating" | "crashing" | "unhealthy" | "start_failed" | "node_unreachable" | "no_node" | "dependency_missing" | "dependency_failed" | "reference_missing" | "promotion" | "too_large" | "exited" | "node_lost" | "invalid_schedule" | "update_failed" | "stopped" | "deleted" | "scheduled" | "scaled_to_zero" | "data_missing" | "unknown_user" | "upload_conflict" | "pulling" | "data_moved";
        Certificate: {
            error?: string | null;
            host: string;
            issuer?: string | null;
            names: string[];
            namespace: string;
            next_step?: string | null;
            not_after?: components["schemas"]["Timestamp"] | null;
            not_before?: components["schemas"]["Timestamp"] | null;
            renew_at?: components["schemas"]["Timestamp"] | null;
            retry_at?: components["schemas"]["Timestamp"] | null;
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
            namespaces?: string[] | null;
            password?: string | null;
            revoke_tokens?: boolean;
            role?: components["schemas"]["Role"] | null;
            username?: string | null;
        };
        ClusterBackup: {
            keep_daily?: number;
            keep_last?: number;
            off?: boolean;
            schedule?: string | null;
        };
        ClusterStatus: {
            authority?: string;
            authority_rotation?: components["schemas"]["AuthorityRotation"] | null;
            generation?: string;
            id: components["schemas"]["Id"];
            lagging?: string[];
            leader?: number | null;
            level?: number;
            level_of_release?: number;
            member: number;
            members: components["schemas"]["Member"][];
            nodes: components["schemas"]["NodeCounts"];
            privileged_namespaces?: string[];
            quorum: boolean;
            revision: number;
            server_version?: string;
            state_digest: string;
        };
        CommitImage: {
            digest: string;
            from?: string | null;
            name: string;
            tag?: string | null;
        };
        Concurrency: {
            group: components["schemas"]["Name"];
            limit: number;
        };
        Condition: "node_unreachable" | "not_placed" | "backing_off" | "unhealthy" | "not_ready" | "rolling_out" | "waiting";
        Config: {
            binary?: {
                [key: string]: string;
            };
            created_at?: components["schemas"]["Timestamp"] | null;
            data?: {
                [key: string]: string;
            };
            id: components["schemas"]["Id"];
            labels?: {
                [key: string]: string;
            };
            name: string;
            namespace: string;
            updated_at?: components["schemas"]["Timestamp"] | null;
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
        Consequence: {
            harmful: boolean;
            kind: components["schemas"]["ConsequenceKind"];
            loss: string;
            object: string;
            safe_way: string;
        };
        ConsequenceKind: "data-deleted" | "data-hidden" | "starts-empty" | "two-writers" | "access-opened" | "backup-removed" | "value-emptied" | "file-omitted" | "job-skipped" | "address-moved" | "downtime";
        Constraint: string;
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
        Cpu: string;
        CreateBackup: {
            mode?: components["schemas"]["BackupMode"] | null;
            target?: string | null;
        };
        CreateBackupTarget: {
            access_key?: string | null;
            authority?: string | null;
            bucket?: string | null;
            endpoint?: string | null;
            name?: string;
            path?: string | null;
            prefix?: string | null;
            region?: string | null;
            replace?: boolean;
            secret_key?: string | null;
            virtual_hosts?: boolean;
        };
        CreateDnsZone: {
            hook?: string;
            name?: string;
            namespaces?: string[];
            replace?: boolean;
            resolver?: string | null;
        };
        CreateJoinToken: {
            expires_in?: components["schemas"]["Duration"] | null;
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
            expires_in?: components["schemas"]["Duration"] | null;
            name: string;
            namespaces?: string[];
            scopes: string[];
        };
        CreateTrustRule: {
            audience?: string | null;
            ca?: string | null;
            claims?: {
                [key: string]: string[];
            };
            client_id?: string | null;
            client_secret?: string | null;
            dashboard_url?: string | null;
            issuer?: string | null;
            jwks?: string | null;
            name?: string;
            namespaces?: string[];
            oidc_scopes?: string[];
            provider?: components["schemas"]["TrustProvider"];
            replace?: boolean;
            scopes?: string[];
            ttl?: components["schemas"]["Duration"] | null;
        };
        CreateUser: {
            namespaces?: string[];
            password: string;
            role?: components["schemas"]["Role"];
            username: string;
        };
        CreateVolume: {
            driver?: components["schemas"]["VolumeDriver"];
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
            format?: string | null;
            namespaces?: string[];
            secret?: string | null;
            url: string;
        };
        DeleteBackups: {
            backups?: string[];
            force?: boolean;
            node?: string | null;
            target?: string | null;
        };
        DeletedLogs: {
            bytes: number;
            gaps?: components["schemas"]["LogSearchGap"][];
            instances: number;
        };
        DeletedUser: {
            revision: number;
            revoked_tokens: string[];
        };
        DeletedWorker: {
            data: string[];
            image: string;
            name: string;
            namespace: string;
            release?: string | null;
            variables: string[];
        };
        Delivery: {
            at: components["schemas"]["Timestamp"];
            attempts: number;
            error?: string;
            failed_at?: components["schemas"]["Timestamp"] | null;
            id: components["schemas"]["Id"];
            kind: string;
            next_at?: components["schemas"]["Timestamp"] | null;
            number: number;
            object: components["schemas"]["HookObject"];
            state: components["schemas"]["DeliveryState"];
        };
        DeliveryState: "pending" | "dead";
        Deployment: components["schemas"]["DeploymentOptions"] & components["schemas"]["Warnings"] & {
            allow_from?: string[];
            anonymous_volumes?: string[];
            autoscale?: components["schemas"]["Autoscale"] | null;
            chain?: string | null;
            command?: string[];
            conditions?: components["schemas"]["Condition"][];
            config?: components["schemas"]["ImageConfig"];
            created_at: components["schemas"]["Timestamp"];
            depends_on?: components["schemas"]["ManifestDependency"][];
            desired_replicas: number;
            environment?: {
                [key: string]: components["schemas"]["EnvValue"];
            };
            exit_status?: components["schemas"]["ExitStatus"] | null;
            has_previous?: boolean;
            health_checks?: components["schemas"]["HealthCheck"][];
            id: components["schemas"]["Id"];
            image: string;
            image_digest?: string | null;
            indexes?: components["schemas"]["IndexCounts"] | null;
            instances?: components["schemas"]["Instance"][];
            kind: components["schemas"]["Kind"];
            labels?: {
                [key: string]: string;
            };
            manifest?: components["schemas"]["ManifestDeployment"] | null;
            message?: string | null;
            name: string;
            namespace: string;
            network?: components["schemas"]["Network"];
            on_node_loss?: components["schemas"]["OnNodeLoss"] | null;
            parent_id?: components["schemas"]["Id"] | null;
            placement?: components["schemas"]["Placement"];
            placement_blocked?: boolean;
            ports?: components["schemas"]["Port"][];
            previous?: components["schemas"]["PreviousVersion"] | null;
            ready_replicas?: number;
            reason?: components["schemas"]["Reason"] | null;
            release?: string | null;
            replicas: number;
            resources?: components["schemas"]["Resources"];
            restart?: components["schemas"]["RestartPolicy"];
            restart_count?: number;
            retries?: number;
            rollout?: components["schemas"]["RolloutPhase"] | null;
            run?: components["schemas"]["RunOrigin"] | null;
            runtime: components["schemas"]["RuntimeKind"];
            status: components["schemas"]["DeploymentStatus"];
            stop_grace?: components["schemas"]["Duration"] | null;
            stop_on_disconnect?: components["schemas"]["Duration"] | null;
            stopped_slots?: number[];
            timeout?: components["schemas"]["Duration"] | null;
            updated_at: components["schemas"]["Timestamp"];
            verdict?: components["schemas"]["Verdict"];
            version?: number;
            virtual_ip?: string | null;
            volumes?: components["schemas"]["ManifestMount"][];
        };
        DeploymentEvent: {
            deployment_id: components["schemas"]["Id"];
            id: number;
            instance?: components["schemas"]["Id"] | null;
            kind: string;
            level?: components["schemas"]["EventLevel"];
            message: string;
            node?: string | null;
            timestamp: components["schemas"]["Timestamp"];
        };
        DeploymentMetrics: {
            cpu_millis: number;
            deployment_id: components["schemas"]["Id"];
            instances: components["schemas"]["InstanceMetrics"][];
            memory_bytes: number;
        };
        DeploymentOptions: {
            cap_add?: string[];
            cap_drop?: string[];
            completions?: number | null;
            concurrency?: components["schemas"]["Concurrency"] | null;
            devices?: components["schemas"]["Device"][];
            extra_hosts?: {
                [key: string]: string;
            };
            gpus?: number | null;
            max_failed?: number | null;
            parallelism?: number | null;
            read_only?: boolean;
            routes?: components["schemas"]["ManifestRoute"][];
            schedule?: components["schemas"]["ScheduleSpec"] | null;
            shm_size?: components["schemas"]["Memory"] | null;
            sysctls?: {
                [key: string]: string;
            };
            tmpfs?: string[];
            ulimits?: {
                [key: string]: components["schemas"]["Ulimit"];
            };
        };
        DeploymentStatus: "pending" | "creating" | "running" | "completed" | "failed" | "deleted" | "crash_loop_back_off" | "image_pull_back_off" | "create_container_error" | "network_error" | "config_error" | "file_system_error" | "insufficient_resources" | "error" | "restarting";
        Device: {
            destination: string;
            permissions: string;
            source: string;
        };
        DnsZone: {
            hook: string;
            hosts: string[];
            name: string;
            namespaces: string[];
            problem?: string | null;
            resolver?: string | null;
        };
        Drain: {
            deadline: components["schemas"]["Timestamp"];
            jobs: number;
            since: components["schemas"]["Timestamp"];
            until_return?: boolean;
            workers: number;
        };
        DrainRequest: {
            deadline?: components["schemas"]["Duration"] | null;
        };
        Duration: string;
        EnvValue: string | {
            secretRef: string;
        };
        EventLevel: "info" | "warning" | "error";
        ExitStatus: {
            code?: number | null;
            finished_at?: components["schemas"]["Timestamp"] | null;
            message?: string | null;
            node?: string | null;
            oom_killed: boolean;
            reason?: string | null;
            signal?: number | null;
            started_at?: components["schemas"]["Timestamp"] | null;
        };
        FailingCheck: {
            check: number;
            check_type: string;
            message: string;
        };
        FieldChange: {
            from: unknown;
            path: string;
            to: unknown;
        };
        FindMissingBlobs: {
            digests: string[];
        };
        FoundRequests: {
            kept_since?: components["schemas"]["Timestamp"] | null;
            matches: number;
            missing: components["schemas"]["MissingNode"][];
            requests: components["schemas"]["LoggedRequest"][];
        };
        Health: {
            node?: string;
            status: string;
            version?: string;
        };
        HealthCheck: {
            command?: string;
            interval?: string;
            min_healthy_time?: string;
            on_failure?: "restart" | "stop" | "alert";
            port?: number;
            program?: string[];
            readiness?: boolean;
            start_interval?: string;
            start_period?: string;
            threshold?: number;
            timeout?: string;
            type: "tcp" | "http" | "command" | "image";
            url?: string;
        };
        HealthCheckResult: {
            check?: number | null;
            check_type?: string | null;
            created_at?: components["schemas"]["Timestamp"] | null;
            deployment_id: components["schemas"]["Id"];
            finished_at?: components["schemas"]["Timestamp"] | null;
            id: string;
            instance: components["schemas"]["Id"];
            message?: string | null;
            node?: string;
            started_at?: components["schemas"]["Timestamp"] | null;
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
            at: components["schemas"]["Timestamp"];
            before?: string | null;
            cluster: components["schemas"]["Id"];
            delivery: components["schemas"]["Id"];
            instance?: components["schemas"]["Id"] | null;
            kind: string;
            message?: string;
            node?: components["schemas"]["Id"] | null;
            number: number;
            object: components["schemas"]["HookObject"];
            reason?: string;
        };
        Id: string;
        Image: {
            copies: number;
            digest: string;
            missing: boolean;
            name: string;
            namespace: string;
            platform: string;
            pushed_at: components["schemas"]["Timestamp"];
            size_bytes: number;
            tags: string[];
            used_by: string[];
        };
        ImageCommit: {
            image?: components["schemas"]["Image"] | null;
            missing: components["schemas"]["BlobUpload"][];
        };
        ImageConfig: {
            image_pull_policy: components["schemas"]["PullPolicy"];
            image_pull_secret?: string | null;
            server?: string | null;
            use_host_auth: boolean;
            user: components["schemas"]["UserConfig"];
            username?: string | null;
        };
        IndexCounts: {
            active: number;
            completed: number;
            failed: number;
            pending: number;
        };
        IndexStatus: "pending" | "active" | "completed" | "failed";
        Ingress: {
            nodes: components["schemas"]["IngressNode"][];
            settings: components["schemas"]["IngressSettings"];
        };
        IngressNode: {
            address: string;
            answered: boolean;
            connections: number;
            id: components["schemas"]["Id"];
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
            takeover_ports?: string | null;
            tcp_ports?: string | null;
            trusted_headers?: string[];
            trusted_proxies: string[];
        };
        Instance: {
            address?: string | null;
            attempt?: number;
            created_at?: components["schemas"]["Timestamp"] | null;
            exit_status?: components["schemas"]["ExitStatus"] | null;
            failing_checks?: components["schemas"]["FailingCheck"][];
            gpus?: string[];
            id: components["schemas"]["Id"];
            message?: string | null;
            node?: string | null;
            node_id?: components["schemas"]["Id"] | null;
            ready?: boolean;
            role?: components["schemas"]["InstanceRole"] | null;
            slot?: number;
            started_at?: components["schemas"]["Timestamp"] | null;
            status: components["schemas"]["InstanceState"];
            stop_cause?: components["schemas"]["StopCause"] | null;
        };
        InstanceMetrics: {
            error?: string | null;
            instance: components["schemas"]["Id"];
            node: string;
            slot: number;
            usage?: components["schemas"]["Usage"] | null;
        };
        InstanceRole: "primary" | "standby" | "second_primary";
        InstanceState: "assigned" | "claimed" | "preparing" | "starting" | "running" | "lost" | "exited" | "removed";
        JobArtifacts: {
            archive?: components["schemas"]["Blob"] | null;
            index: number;
            message?: string | null;
        };
        JobIndex: {
            attempts: number;
            exit_status?: components["schemas"]["ExitStatus"] | null;
            index: number;
            instance_id?: components["schemas"]["Id"] | null;
            node?: string | null;
            status: components["schemas"]["IndexStatus"];
        };
        JobRetention: {
            expiring: number;
            finished_jobs?: components["schemas"]["Duration"] | null;
            kept: {
                [key: string]: number;
            };
        };
        JoinRole: "control" | "agent";
        JoinToken: {
            created_at?: components["schemas"]["Timestamp"] | null;
            expires_at?: components["schemas"]["Timestamp"] | null;
            id: components["schemas"]["Id"];
            join_command?: string | null;
            role: components["schemas"]["JoinRole"];
            token?: string | null;
            uses_left?: number | null;
            version?: number;
        };
        KeyRotation: {
            created_at?: components["schemas"]["Timestamp"] | null;
            done: boolean;
            key: number;
            left: number;
            unreadable?: string[];
        };
        Kind: "worker" | "job";
        ListedRoute: {
            deployment: string;
            deployment_id: components["schemas"]["Id"];
            host?: string | null;
            instance_tls?: boolean;
            listen?: number | null;
            namespace: string;
            path?: string | null;
            port?: number | null;
            problem?: string | null;
            protocol?: string | null;
            ready: number;
            redirect?: string | null;
            route: string;
            rules?: string[];
            source: string;
            tls?: string | null;
        };
        LogLine: {
            bytes?: string | null;
            gap?: boolean;
            index?: number | null;
            instance: components["schemas"]["Id"];
            line: string;
            node?: string;
            partial?: boolean;
            stream?: components["schemas"]["LogStream"];
            timestamp?: components["schemas"]["Timestamp"] | null;
        };
        LogSearchEnd: {
            complete: boolean;
            instances: number;
        };
        LogSearchEvent: {
            deployment?: string | null;
            end?: components["schemas"]["LogSearchEnd"] | null;
            gap?: components["schemas"]["LogSearchGap"] | null;
            line?: components["schemas"]["LogLine"] | null;
        };
        LogSearchGap: {
            instance?: components["schemas"]["Id"] | null;
            node: string;
            permanent?: boolean;
            reason: string;
        };
        LogStream: "stdout" | "stderr";
        LoggedRequest: {
            attempts?: number | null;
            bytes_out?: number;
            client?: string | null;
            deployment?: string;
            duration_ms?: number;
            error?: string | null;
            host?: string | null;
            instance?: components["schemas"]["Id"] | null;
            method?: string | null;
            namespace?: string;
            node?: string;
            path?: string | null;
            status?: number | null;
            time?: components["schemas"]["Timestamp"];
        };
        LoginOption: {
            dashboard_url: string;
            rule: string;
        };
        LoginReply: {
            expires_at?: components["schemas"]["Timestamp"] | null;
            token: string;
            user: components["schemas"]["User"];
        };
        LoginRequest: {
            password: string;
            username: string;
        };
        Manifest: {
            configs?: {
                [key: string]: components["schemas"]["ManifestConfig"];
            };
            deployments?: {
                [key: string]: components["schemas"]["ManifestDeployment"];
            };
            env_file?: string | (string | components["schemas"]["ManifestEnvFile"])[];
            namespaces?: {
                [key: string]: components["schemas"]["ManifestNamespace"] | null;
            };
            release?: components["schemas"]["ManifestRelease"] | (string | number);
            secret_values?: {
                [key: string]: string | number | boolean;
            };
            secrets?: {
                [key: string]: components["schemas"]["ManifestSecret"];
            };
        };
        ManifestAmounts: {
            cpu?: string | number;
            memory?: string | number;
        };
        ManifestAutoscale: {
            max: number;
            min: number;
            target_cpu: number;
        };
        ManifestBackup: {
            command?: (string | number | boolean)[] | (string | number | boolean);
            keep?: components["schemas"]["ManifestRetention"];
            max_pause?: string;
            mode: "live" | "pause" | "dump";
            schedule?: string | number | boolean;
            target: string | number;
            timezone?: string | number | boolean;
        };
        ManifestBuild: {
            additional_contexts?: {
                [key: string]: string | number | boolean | null;
            } | string[];
            args?: {
                [key: string]: string | number | boolean | null;
            } | string[];
            cache_from?: (string | number | boolean)[];
            cache_to?: (string | number | boolean)[];
            context?: string;
            dockerfile?: string;
            dockerfile_inline?: string | number | boolean;
            extra_hosts?: {
                [key: string]: string | number | boolean;
            } | (string | number | boolean)[];
            labels?: {
                [key: string]: string | number | boolean | null;
            } | string[];
            network?: string | number | boolean;
            no_cache?: boolean;
            platform?: string | number | boolean;
            pull?: boolean;
            secrets?: components["schemas"]["ManifestBuildSecret"][];
            shm_size?: string | number;
            ssh?: (string | number | boolean)[];
            target?: string | number | boolean;
        };
        ManifestBuildSecret: {
            env?: string | number | boolean;
            file?: string;
            id: string | number | boolean;
        };
        ManifestCanary: {
            duration?: string;
            keep_previous?: string;
            max_error_rate?: string;
            replicas?: number | string;
            weight?: number;
        };
        ManifestConcurrency: {
            group: string | number;
            limit?: number;
        };
        ManifestConfig: {
            binary?: {
                [key: string]: string;
            };
            data?: {
                [key: string]: unknown;
            } | string;
            files?: {
                [key: string]: string;
            };
            interpolate?: boolean;
            labels?: {
                [key: string]: string | number | boolean | null;
            } | (string | {
                [key: string]: string | number | boolean | null;
            })[];
            name?: string | number;
            namespace?: string | number;
            private?: (string | number | boolean)[];
        };
        ManifestDependency: {
            condition?: "completed" | "running" | "started" | "deployed";
            deployment: string | number;
            restart?: boolean;
        };
        ManifestDeployment: {
            anonymous_volumes?: "keep" | "replace";
            artifacts?: string;
            autoscale?: components["schemas"]["ManifestAutoscale"];
            build?: components["schemas"]["ManifestBuild"] | string;
            cap_add?: (string | number | boolean)[];
            cap_drop?: (string | number | boolean)[];
            command?: (string | number | boolean)[] | (string | number | boolean);
            completions?: number;
            concurrency?: components["schemas"]["ManifestConcurrency"] | (string | number);
            config?: components["schemas"]["ManifestImageAndUser"];
            depends_on?: components["schemas"]["ManifestDependency"][];
            devices?: (components["schemas"]["ManifestDevice"] | (string | number | boolean))[];
            entrypoint?: (string | number | boolean)[] | (string | number | boolean);
            env_file?: string | (string | components["schemas"]["ManifestEnvFile"])[];
            environment?: {
                [key: string]: (string | number | boolean | null) | components["schemas"]["ManifestSecretReference"];
            } | string[];
            extra_hosts?: {
                [key: string]: string | number | boolean;
            } | (string | number | boolean)[];
            gpus?: number | components["schemas"]["ManifestGpuRequest"][];
            group_add?: (string | number | boolean)[];
            health_checks?: components["schemas"]["ManifestHealthCheck"][];
            hostname?: string | number | boolean;
            image?: string | number | boolean;
            init?: boolean;
            kind?: "worker" | "job";
            labels?: {
                [key: string]: string | number | boolean | null;
            } | (string | {
                [key: string]: string | number | boolean | null;
            })[];
            logs?: components["schemas"]["ManifestLogs"];
            max_failed?: number;
            name?: string | number;
            namespace?: string | number;
            network?: components["schemas"]["ManifestNetwork"];
            on_node_loss?: "reschedule" | "wait" | "fail";
            parallelism?: number;
            pid?: "private" | "host";
            pids_limit?: number;
            placement?: components["schemas"]["ManifestPlacement"];
            ports?: (components["schemas"]["ManifestPort"] | (string | number | boolean))[];
            primary?: components["schemas"]["ManifestPrimary"];
            private?: (string | number | boolean)[];
            read_only?: boolean;
            replicas?: number | "all";
            resources?: components["schemas"]["ManifestResources"];
            restart?: components["schemas"]["ManifestRestart"] | ("always" | "unless-stopped" | "no");
            retries?: number;
            routes?: components["schemas"]["ManifestRoute"][];
            runtime?: "docker" | "podman" | "cloud-hypervisor" | "process";
            schedule?: components["schemas"]["ManifestSchedule"] | (string | number | boolean);
            security_opt?: (string | number | boolean)[];
            shm_size?: string | number;
            stdin_open?: boolean;
            stop_grace?: string;
            stop_on_disconnect?: string;
            stop_signal?: string | number | boolean;
            sysctls?: {
                [key: string]: string | number | boolean;
            } | string[];
            timeout?: string;
            tmpfs?: {
                [key: string]: string | number | boolean | null;
            } | (string | number | boolean)[] | string;
            tty?: boolean;
            ulimits?: {
                [key: string]: number | components["schemas"]["ManifestUlimit"];
            };
            update?: components["schemas"]["ManifestUpdate"];
            user?: string | number | boolean;
            volumes?: (components["schemas"]["ManifestMount"] | (string | number | boolean))[];
            working_dir?: string;
        };
        ManifestDevice: {
            destination?: string;
            permissions?: string | number | boolean;
            source: string;
            target?: string;
        };
        ManifestEnvFile: {
            format?: "raw";
            path: string;
            required?: boolean;
        };
        ManifestGpuRequest: {
            count: number;
            driver?: "nvidia";
        };
        ManifestHealthCheck: {
            command?: (string | number | boolean) | (string | number | boolean)[];
            interval?: string;
            min_healthy_time?: string;
            on_failure?: "restart" | "stop" | "alert";
            port?: number;
            readiness?: boolean;
            start_interval?: string;
            start_period?: string;
            threshold?: number;
            timeout?: string;
            type: "tcp" | "http" | "command" | "image";
            url?: string;
        };
        ManifestImageAndUser: {
            image_pull_policy?: "Always" | "IfNotPresent" | "Never";
            image_pull_secret?: string | number;
            password?: string | number | boolean;
            server?: string | number | boolean;
            use_host_auth?: boolean;
            user?: components["schemas"]["ManifestUser"];
            username?: string | number | boolean;
        };
        ManifestInstanceTls: {
            ca?: string | number;
            server_name?: string | number | boolean;
        };
        ManifestLogs: {
            archive?: boolean;
            export?: boolean;
            live?: boolean;
        };
        ManifestMount: {
            backup?: components["schemas"]["ManifestBackup"] | "none";
            create?: boolean;
            destination: string;
            driver?: "local" | "nfs";
            key?: string | number | boolean;
            mode?: string | number;
            on_change?: "ignore" | "rollout";
            per_replica?: boolean;
            permission?: "rw" | "ro";
            shared?: boolean;
            source?: string | number | boolean;
            type: "bind" | "volume" | "config" | "secret";
            upload?: components["schemas"]["ManifestUpload"] | string;
        };
        ManifestNamespace: {
            name?: string | number;
        };
        ManifestNetwork: {
            aliases?: (string | number | boolean)[];
            allow_from?: (string | number | boolean)[];
            join?: (string | number | boolean)[];
            join_internal?: (string | number | boolean)[];
            mode?: "bridge" | "host" | "none";
            resolve?: "ready" | "stable";
            round_robin?: boolean;
        };
        ManifestPlacement: {
            constraints?: string[];
            group?: string | number;
            max_per_node?: number;
            nodes?: (string | number)[];
            spread?: "node" | (string | number | boolean);
        };
        ManifestPort: {
            host_ip?: string;
            protocol?: "tcp" | "udp";
            published: number;
            target: number;
        };
        ManifestPrimary: {
            command?: (string | number | boolean) | (string | number | boolean)[];
            interval?: string;
            port?: number;
            threshold?: number;
            timeout?: string;
            type: "tcp" | "http" | "command";
            url?: string;
        };
        ManifestRateLimit: {
            burst?: number;
            per: string;
            requests: number;
        };
        ManifestRelease: {
            name: string | number;
            on_failure?: "keep" | "rollback";
            watch?: string;
        };
        ManifestResources: {
            limits?: components["schemas"]["ManifestAmounts"];
            requests?: components["schemas"]["ManifestAmounts"];
        };
        ManifestRestart: {
            backoff?: string;
            max?: number;
            max_backoff?: string;
            on?: "always" | "failure" | "never";
        };
        ManifestRetention: {
            daily?: number;
            hourly?: number;
            last?: number;
            monthly?: number;
            weekly?: number;
        };
        ManifestRoute: {
            allow?: string[];
            basic_auth?: string | number;
            certificate?: string | number;
            compress?: boolean;
            host?: string | number | boolean;
            https_redirect?: boolean;
            instance_tls?: components["schemas"]["ManifestInstanceTls"];
            listen?: number;
            path?: string;
            port?: number;
            protocol?: "http" | "https" | "h2c" | "grpc" | "h2" | "grpcs" | "tcp";
            proxy_protocol?: boolean;
            rate_limit?: components["schemas"]["ManifestRateLimit"];
            redirect?: string;
            response_headers?: {
                [key: string]: string | number | boolean;
            };
            strip_path?: boolean;
            timeout?: string;
            tls?: boolean;
            unavailable_page?: string | number | boolean;
        };
        ManifestSchedule: {
            catch_up?: string;
            cron: string | number | boolean;
            keep?: number;
            overlap?: "skip" | "allow" | "replace" | "queue";
            timezone?: string | number | boolean;
        };
        ManifestSecret: {
            environment?: string | number | boolean;
            file?: string;
            name?: string | number;
            namespace?: string | number;
        };
        ManifestSecretReference: {
            secretRef: string | number;
        };
        ManifestUlimit: {
            hard: number;
            soft: number;
        };
        ManifestUpdate: {
            canary?: components["schemas"]["ManifestCanary"];
            deadline?: string;
            order?: "start_first" | "stop_first";
            parallelism?: number | string;
            stop_delay?: string;
        };
        ManifestUpload: {
            changes?: "merge" | "ignore" | "overwrite";
            exclude?: string[];
            file?: boolean;
            image?: string | number | boolean;
            path?: string;
        };
        ManifestUser: {
            group?: number;
            id?: number;
            privileged?: boolean;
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
        Memory: string;
        MissingAddresses: {
            deployment: string;
            instances: number;
            kind: components["schemas"]["Kind"];
            nodes: string[];
            runtime: components["schemas"]["RuntimeKind"];
        };
        MissingNode: {
            node: string;
            reason: string;
        };
        Move: {
            deployment: components["schemas"]["Id"];
            from: string;
            instance: components["schemas"]["Id"];
            name: string;
            namespace: string;
            state: components["schemas"]["MoveState"];
            to: string;
            why?: string | null;
        };
        MoveState: "planned" | "waiting" | "starting" | "ending" | "moved" | "stayed";
        MoveVolume: {
            max_downtime?: components["schemas"]["Duration"] | null;
            node?: string | null;
        };
        Name: string;
        Namespace: {
            configs?: number;
            created_at?: components["schemas"]["Timestamp"] | null;
            deployments?: number;
            effective_security?: components["schemas"]["SecurityLevel"] | null;
            name: string;
            secrets?: number;
            security?: components["schemas"]["SecurityLevel"] | null;
            version?: number;
            volumes?: number;
        };
        NamespaceSecurity: {
            level?: components["schemas"]["SecurityLevel"] | null;
        };
        Network: {
            mode: components["schemas"]["NetworkMode"];
        };
        NetworkMode: "bridge" | "host" | "none";
        NetworkNamespace: {
            enabled: boolean;
            missing: components["schemas"]["MissingAddresses"][];
            name: string;
        };
        NetworkNode: {
            block?: string | null;
            endpoints: string[];
            id: components["schemas"]["Id"];
            mtu?: number | null;
            name: string;
            port?: number | null;
            problem?: string | null;
            runtimes: components["schemas"]["RuntimeKind"][];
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
            capacity: components["schemas"]["NodeCapacity"];
            created_at?: components["schemas"]["Timestamp"] | null;
            drain?: components["schemas"]["Drain"] | null;
            gpus?: components["schemas"]["NodeGpus"] | null;
            held?: boolean;
            hostname?: string;
            id: components["schemas"]["Id"];
            ingress?: boolean;
            instances?: number;
            labels?: {
                [key: string]: string;
            };
            message?: string | null;
            name: string;
            network?: components["schemas"]["NetworkNode"] | null;
            platform?: string;
            reserved?: components["schemas"]["NodeCapacity"];
            runtimes?: components["schemas"]["RuntimeReport"][];
            schedulable: boolean;
            status: components["schemas"]["NodeStatus"];
            status_since?: components["schemas"]["Timestamp"] | null;
            version?: number;
        };
        NodeCapacity: {
            cpu: components["schemas"]["Cpu"];
            memory: components["schemas"]["Memory"];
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
            volume?: string | null;
        };
        NodeDetails: components["schemas"]["Node"] & {
            consequences?: components["schemas"]["Consequence"][];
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
            admit?: boolean;
            drain?: components["schemas"]["DrainRequest"] | null;
            labels?: {
                [key: string]: string | null;
            };
            lost?: boolean;
            schedulable?: boolean | null;
        };
        NodePlatform: {
            nodes: number;
            platform: string;
        };
        NodeProblem: {
            kind: string;
            message: string;
            next_step: string;
            runtime?: string | null;
            since?: components["schemas"]["Timestamp"] | null;
            summary: string;
        };
        NodeStatus: "joining" | "ready" | "unreachable" | "lost";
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
        OidcLogin: {
            code?: string | null;
            id_token?: string | null;
            iss?: string | null;
            redirect_uri?: string | null;
            rule: string;
            verifier?: string | null;
        };
        OnNodeLoss: "reschedule" | "wait" | "fail";
        OnReleaseFailure: "keep" | "rollback";
        OneOffJob: components["schemas"]["Warnings"] & {
            id: components["schemas"]["Id"];
            name: string;
            release?: number | null;
            revision: number;
        };
        OpenProblem: {
            cause: string;
            critical: boolean;
            kind: string;
            next_step: string;
            release?: components["schemas"]["PriorRelease"] | null;
            silenced_until?: components["schemas"]["Timestamp"] | null;
            since?: components["schemas"]["Timestamp"] | null;
            subject: components["schemas"]["Subject"];
            summary: string;
        };
        Outdated: {
            configs: string[];
            deployment: string;
            namespace: string;
        };
        Overlap: "skip" | "allow" | "replace" | "queue";
        OverviewRow: {
            chain?: string | null;
            created_at: components["schemas"]["Timestamp"];
            desired: number;
            exit_code?: number | null;
            id: components["schemas"]["Id"];
            image: string;
            is_schedule: boolean;
            kind: components["schemas"]["Kind"];
            message?: string | null;
            name: string;
            namespace: string;
            nodes: {
                [key: string]: number;
            };
            parent_id?: components["schemas"]["Id"] | null;
            ready: number;
            reason?: components["schemas"]["Reason"] | null;
            restarts: number;
            runtime: components["schemas"]["RuntimeKind"];
            schedule_id?: components["schemas"]["Id"] | null;
            status: components["schemas"]["DeploymentStatus"];
            unhealthy: number;
            updated_at: components["schemas"]["Timestamp"];
        };
        OverviewUpdate: {
            complete: boolean;
            deployments: components["schemas"]["OverviewRow"][];
            node_problems?: {
                [key: string]: components["schemas"]["NodeProblem"][];
            };
            nodes?: components["schemas"]["Node"][] | null;
            removed: components["schemas"]["Id"][];
            revision: number;
            verdicts?: {
                [key: string]: components["schemas"]["Verdict"];
            };
        };
        PathCheck: {
            detail: string;
            passed?: boolean | null;
            path: string;
            remedy?: string | null;
        };
        Phase: "needs_user" | "done" | "failed" | "progressing";
        Placement: {
            constraints: components["schemas"]["Constraint"][];
            max_per_node?: number | null;
            nodes: string[];
            spread: components["schemas"]["Spread"];
        };
        PlanReply: {
            complete_apply?: boolean;
            configs?: components["schemas"]["PlannedConfig"][];
            consequences?: components["schemas"]["Consequence"][];
            deployments: components["schemas"]["PlannedDeployment"][];
            namespaces?: components["schemas"]["PlannedNamespace"][];
            release?: components["schemas"]["AppliedRelease"] | null;
            reruns?: boolean;
            revision: number;
        };
        PlannedConfig: {
            changes?: components["schemas"]["FieldChange"][];
            name: string;
            namespace: string;
            outcome: components["schemas"]["ApplyOutcome"];
        };
        PlannedDeployment: components["schemas"]["Warnings"] & {
            changes?: components["schemas"]["FieldChange"][];
            current_id?: components["schemas"]["Id"] | null;
            how?: components["schemas"]["Manner"] | null;
            kind: components["schemas"]["Kind"];
            label: string;
            name: string;
            namespace: string;
            outcome: components["schemas"]["ApplyOutcome"];
            pace?: string | null;
            placement?: components["schemas"]["PlannedInstance"][];
            waits_for?: string | null;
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
        Port: {
            host_ip: string;
            protocol: components["schemas"]["Protocol"];
            published: number;
            target: number;
        };
        PreviousVersion: {
            image_digest?: string | null;
            manifest: components["schemas"]["ManifestDeployment"];
        };
        PriorRelease: {
            author: string;
            created_at: components["schemas"]["Timestamp"];
            name: string;
            number: number;
        };
        Problem: {
            code?: string;
            consequences?: components["schemas"]["Consequence"][];
            detail?: string;
            hint?: string | null;
            missing?: string[];
            status?: number;
            title?: string;
            type?: string;
            violations?: components["schemas"]["Violation"][];
        };
        PromoteRelease: {
            if_release?: number | null;
        };
        Protocol: "tcp" | "udp";
        Prune: {
            all?: boolean;
        };
        PruneImages: {
            all?: boolean;
            dry_run?: boolean;
            follow?: number | null;
        };
        PruneReply: {
            deleted: components["schemas"]["Id"][];
            names?: string[];
            revision: number;
        };
        PrunedImage: {
            last_used?: components["schemas"]["Timestamp"] | null;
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
        PullPolicy: "Always" | "IfNotPresent" | "Never";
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
        PutSilence: {
            duration: components["schemas"]["Duration"];
            target: string;
        };
        Reason: "exit_code" | "signal" | "oom_killed" | "timeout" | "artifacts_lost" | "max_failed" | "cancelled" | "replaced" | "drained" | "disconnected" | "unhealthy" | "stopped_by_check" | "host_shutdown" | "engine_restarted" | "interrupted" | "host_memory" | "client_lost" | "node_lost" | "node_removed" | "ledger_lost" | "instance_vanished" | "vm_lost" | "host_restarted" | "cluster_restored" | "unknown" | "image_not_found" | "image_pull" | "create" | "network" | "config" | "file_system" | "node_gone" | "other" | "not_placed" | "insufficient_resources" | "no_matching_node" | "runtime_unavailable" | "replacing" | "queued" | "dependency_waiting" | "dependency_missing" | "dependency_failed" | "volume_outdated" | "drill" | "unproven" | "stopped" | "scaled_to_zero" | "slot_stopped" | "scheduled" | "suspended" | "schedule" | "rolling_out" | "canary_waiting" | "canary_observing" | "keeping_previous" | "rollout_deadline" | "route_not_moved" | "canary_errors" | "canary_unobserved" | "crash_loop_back_off" | "create_container_error" | "config_error" | "file_system_error";
        Rebalance: {
            moves: components["schemas"]["Move"][];
            revision?: number;
            under_way: components["schemas"]["Move"][];
        };
        RebalanceRequest: {
            deadline?: components["schemas"]["Duration"] | null;
        };
        Redelivered: {
            redelivered: number;
            revision: number;
        };
        Release: {
            author?: string;
            configs?: string[];
            created_at: components["schemas"]["Timestamp"];
            ended_at?: components["schemas"]["Timestamp"] | null;
            failed_member?: string | null;
            files?: string[];
            members?: components["schemas"]["ReleaseMember"][];
            message?: string;
            name: string;
            namespace: string;
            note?: string;
            number: number;
            on_failure?: components["schemas"]["OnReleaseFailure"];
            rollback_to?: number | null;
            status: components["schemas"]["ReleaseStatus"];
            watched_until?: components["schemas"]["Timestamp"] | null;
        };
        ReleaseChange: components["schemas"]["Warnings"] & {
            effect: components["schemas"]["ReleaseEffect"];
            fields?: components["schemas"]["FieldChange"][];
            name: string;
            object: components["schemas"]["ReleaseObject"];
        };
        ReleaseDetails: components["schemas"]["Release"] & {
            manifest?: Record<string, unknown>;
        };
        ReleaseDiff: {
            changes: components["schemas"]["ReleaseChange"][];
            from: number;
            to: number;
        };
        ReleaseEffect: "added" | "changed" | "removed" | "kept" | "skipped";
        ReleaseMember: {
            id?: components["schemas"]["Id"] | null;
            image?: string;
            image_digest?: string | null;
            kind: components["schemas"]["Kind"];
            name: string;
        };
        ReleaseObject: "deployment" | "config";
        ReleaseReply: {
            changes?: components["schemas"]["ReleaseChange"][];
            consequences?: components["schemas"]["Consequence"][];
            deployments?: components["schemas"]["Applied"][];
            from: number;
            release?: components["schemas"]["Release"] | null;
            revision: number;
            to?: number | null;
        };
        ReleaseStatus: "progressing" | "succeeded" | "failed" | "superseded" | "aborted";
        ResourceAmounts: {
            cpu?: components["schemas"]["Cpu"] | null;
            memory?: components["schemas"]["Memory"] | null;
        };
        Resources: {
            limits: components["schemas"]["ResourceAmounts"];
            requests: components["schemas"]["ResourceAmounts"];
        };
        RestartPolicy: {
            backoff: components["schemas"]["Duration"];
            max: number;
            max_backoff: components["schemas"]["Duration"];
        };
        RestoreVolume: {
            backup?: string | null;
            node?: string | null;
            replace?: boolean;
            runtime?: components["schemas"]["RuntimeKind"] | null;
            target?: string | null;
            to?: string | null;
            to_namespace?: string | null;
        };
        RevisionReply: {
            revision: number;
        };
        Role: "viewer" | "operator" | "admin";
        RollbackRelease: {
            dry_run?: boolean;
            if_release?: number | null;
            note?: string;
            prune?: boolean;
            to?: number | null;
        };
        RolloutPhase: "progressing" | "completed" | "failed";
        RouteTraffic: {
            deployment: string;
            errors_per_second: number;
            host?: string;
            listen?: number | null;
            namespace: string;
            p50_ms?: number | null;
            p99_ms?: number | null;
            path?: string;
            requests_per_second: number;
        };
        RunFrom: {
            command?: string[];
            entrypoint?: string[] | null;
            environment?: {
                [key: string]: string;
            };
            live_output?: boolean;
            memory?: components["schemas"]["Memory"] | null;
            name?: string | null;
            stdin?: boolean;
            timeout?: components["schemas"]["Duration"] | null;
            tty?: boolean;
            volumes?: Record<string, unknown>[];
            with_data?: boolean;
            working_dir?: string | null;
        };
        RunOrigin: {
            manual: boolean;
            schedule: string;
            scheduled_at: components["schemas"]["Timestamp"];
            step?: string | null;
        };
        RunStep: {
            exit_status?: components["schemas"]["ExitStatus"] | null;
            finished_at?: components["schemas"]["Timestamp"] | null;
            id: components["schemas"]["Id"];
            name: string;
            reason?: components["schemas"]["Reason"] | null;
            started_at?: components["schemas"]["Timestamp"] | null;
            status: components["schemas"]["DeploymentStatus"];
            step: string;
        };
        RuntimeKind: "docker" | "podman" | "cloud-hypervisor" | "process";
        RuntimeReport: {
            kind: components["schemas"]["RuntimeKind"];
            problem?: string | null;
            version: string;
        };
        ScaleDeployment: {
            replicas: number;
        };
        Schedule: {
            cron: string;
            id: components["schemas"]["Id"];
            name: string;
            namespace: string;
            next_run_at?: components["schemas"]["Timestamp"] | null;
            overlap: components["schemas"]["Overlap"];
            runs: components["schemas"]["ScheduleRun"][];
            suspended: boolean;
            timezone: string;
        };
        ScheduleRun: {
            exit_status?: components["schemas"]["ExitStatus"] | null;
            id: components["schemas"]["Id"];
            manual: boolean;
            name: string;
            reason?: components["schemas"]["Reason"] | null;
            scheduled_at: components["schemas"]["Timestamp"];
            status: components["schemas"]["DeploymentStatus"];
            steps?: components["schemas"]["RunStep"][];
        };
        ScheduleSpec: {
            catch_up: components["schemas"]["Duration"];
            cron: string;
            keep: number;
            overlap: components["schemas"]["Overlap"];
            timezone: string;
        };
        Secret: {
            created_at?: components["schemas"]["Timestamp"] | null;
            id: components["schemas"]["Id"];
            manual?: boolean;
            name: string;
            namespace: string;
            updated_at?: components["schemas"]["Timestamp"] | null;
            version?: number;
        };
        SecurityLevel: "privileged" | "baseline" | "restricted";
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
        SetJobRetention: {
            finished_jobs?: components["schemas"]["Duration"] | null;
        };
        SetNamespaceNetwork: {
            enabled: boolean;
        };
        Silence: {
            author: string;
            target: string;
            until: components["schemas"]["Timestamp"];
        };
        Spread: string;
        StartDeployment: {
            empty?: boolean;
            slot?: number | null;
        };
        StartOidcLogin: {
            redirect_uri: string;
            rule: string;
        };
        StartRun: {
            environment?: {
                [key: string]: string;
            };
        };
        Started: {
            input_window: number;
            instance: components["schemas"]["Id"];
            node: string;
            others: number;
        };
        StartedOidcLogin: {
            state: string;
            url: string;
            verifier: string;
        };
        StopCause: "scaled_down" | "superseded" | "deleted" | "unhealthy" | "stopped_by_check" | "timed_out" | "drained" | "cleared" | "retried" | "makes_room" | "rebalanced" | "disconnected";
        Subject: {
            kind: string;
            name: string;
            namespace?: string | null;
            title: string;
        };
        TerminalSize: {
            columns: number;
            rows: number;
        };
        TestTrustRule: {
            id_token?: string | null;
        };
        TimelineEvent: {
            at: components["schemas"]["Timestamp"];
            count: number;
            id: number;
            kind: string;
            last_at: components["schemas"]["Timestamp"];
            level: components["schemas"]["EventLevel"];
            message: string;
            node?: string | null;
            subject: components["schemas"]["Subject"];
            version: number;
        };
        Timestamp: string;
        Token: {
            created_at?: components["schemas"]["Timestamp"] | null;
            expires_at?: components["schemas"]["Timestamp"] | null;
            id: components["schemas"]["Id"];
            last_used_at?: components["schemas"]["Timestamp"] | null;
            name: string;
            namespaces?: string[];
            scopes: string[];
            token?: string | null;
            user?: string;
            version?: number;
        };
        Traffic: {
            routes: components["schemas"]["RouteTraffic"][];
            seconds: number;
            silent_nodes?: string[];
        };
        Transfer: components["schemas"]["Warnings"] & {
            backup?: string | null;
            bytes: number;
            consequences?: components["schemas"]["Consequence"][];
            created_at: components["schemas"]["Timestamp"];
            ended_at?: components["schemas"]["Timestamp"] | null;
            from: string;
            id: components["schemas"]["Id"];
            kept_as?: string | null;
            kept_is_lost?: boolean;
            kind: components["schemas"]["TransferKind"];
            message: string;
            namespace: string;
            phase: components["schemas"]["TransferPhase"];
            stopped_at?: components["schemas"]["Timestamp"] | null;
            to: string;
            total_bytes: number;
            volumes: string[];
        };
        TransferKind: "move" | "import" | "backup" | "restore";
        TransferLeader: {
            to?: number | null;
        };
        TransferPhase: "queued" | "copying" | "stopping" | "final" | "succeeded" | "failed";
        TrustCheck: {
            expected: string;
            found?: string | null;
            name: string;
            passed: boolean;
        };
        TrustProvider: "oidc" | "github" | "gitlab";
        TrustRule: {
            audience: string;
            browser: boolean;
            claims: {
                [key: string]: string[];
            };
            dashboard_url?: string | null;
            fixed_keys: boolean;
            issuer: string;
            live_tokens: number;
            name: string;
            namespaces: string[];
            oidc_scopes: string[];
            provider: components["schemas"]["TrustProvider"];
            scopes: string[];
            ttl: components["schemas"]["Duration"];
            updated_at?: components["schemas"]["Timestamp"] | null;
        };
        TunnelPeer: {
            endpoint?: string | null;
            inbound: boolean;
            large_packets?: boolean | null;
            last_handshake?: components["schemas"]["Timestamp"] | null;
            name: string;
            node: components["schemas"]["Id"];
            outbound: boolean;
            port: number;
            problem?: string | null;
            received: number;
            round_trip?: components["schemas"]["Duration"] | null;
            sent: number;
        };
        Tunnels: {
            device?: string | null;
            peers: components["schemas"]["TunnelPeer"][];
            port?: number | null;
            problem?: string | null;
        };
        Ulimit: {
            hard: number;
            soft: number;
        };
        Usage: {
            at: components["schemas"]["Timestamp"];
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
        UsageHistory: {
            missing: components["schemas"]["MissingNode"][];
            series: components["schemas"]["UsageSeries"][];
            step_seconds: number;
        };
        UsagePoint: {
            at: components["schemas"]["Timestamp"];
            cpu_millis?: number | null;
            cpu_peak_millis?: number | null;
            disk_free_bytes?: number | null;
            errors: number;
            memory_limit_bytes?: number | null;
            memory_peak_bytes?: number | null;
            p50_micros?: number | null;
            p99_micros?: number | null;
            requests: number;
        };
        UsageSeries: {
            crashes: number;
            name: string;
            namespace?: string | null;
            points: components["schemas"]["UsagePoint"][];
            total: components["schemas"]["UsagePoint"];
        };
        User: {
            created_at?: components["schemas"]["Timestamp"] | null;
            id: components["schemas"]["Id"];
            namespaces?: string[];
            role: components["schemas"]["Role"];
            updated_at?: components["schemas"]["Timestamp"] | null;
            username: string;
            version?: number;
        };
        UserConfig: {
            group?: number | null;
            id?: number | null;
            privileged: boolean;
        };
        Verdict: {
            cause?: components["schemas"]["Cause"] | null;
            deadline?: components["schemas"]["Timestamp"] | null;
            phase: components["schemas"]["Phase"];
            proven?: number;
        };
        Violation: {
            code: string;
            message: string;
            property_path: string;
        };
        Volume: {
            created_at?: components["schemas"]["Timestamp"] | null;
            driver: components["schemas"]["VolumeDriver"];
            id: components["schemas"]["Id"];
            labels?: {
                [key: string]: string;
            };
            name: string;
            namespace: string;
            node?: string | null;
            node_id?: components["schemas"]["Id"] | null;
            source?: string | null;
            stored_by_id?: boolean;
            updated_at?: components["schemas"]["Timestamp"] | null;
            used_by?: string[];
            version?: number;
        };
        VolumeDriver: "local" | "nfs";
        VolumeStatus: {
            backup?: components["schemas"]["BackupStatus"] | null;
            backup_mode?: components["schemas"]["BackupMode"] | null;
            lost: boolean;
            name: string;
            namespace: string;
            outdated?: boolean;
            problem?: string | null;
            size_bytes?: number | null;
            transfer?: components["schemas"]["Transfer"] | null;
            unconfirmed?: boolean;
            used?: boolean;
        };
        WarningDetails: {
            kind: components["schemas"]["WarningKind"];
            subject?: string | null;
        };
        WarningKind: "ignored_field" | "schedule_step" | "missing_secret" | "missing_object" | "removal" | "placement" | "resources" | "anonymous_volume" | "data" | "backup" | "image" | "update" | "not_restored" | "hidden" | "other";
        Warnings: {
            warning_details?: components["schemas"]["WarningDetails"][];
            warnings?: string[];
        };
        Webhook: {
            created_at?: components["schemas"]["Timestamp"] | null;
            created_by?: string;
            dead?: number;
            delivered?: number;
            delivered_at?: components["schemas"]["Timestamp"] | null;
            dropped?: number;
            dropped_at?: components["schemas"]["Timestamp"] | null;
            events: string[];
            format?: string | null;
            id: components["schemas"]["Id"];
            namespaces?: string[];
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
