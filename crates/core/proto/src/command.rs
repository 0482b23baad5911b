//! Conversion of log entries: commands and actions.

use ring_state::{
    Action, ApplyConfig, ApplyDeployment, ApplySecret, AuditedCommand, CaConfirm, CaStep, Command, CreateVolume, EnrolMember,
    EnrolNode, Entry, LostRuntime, MigrationRequest, NewCa, NewDataKey, NewIncarnation, NewUser, NodeChange, NodeUpdate,
    PlacementNote, PlainCommand, Rebalance, Rekey, RekeyedValue, ReplaceDeployment, RunSchedule, SealedValue, TokenRotation,
    TokenUse, UserUpdate,
};
use ring_types::Accepted;

message! {
    Entry => Entry { at, request, command }
    ApplyConfig => ApplyConfig { id, namespace, name, data, binary, labels, private }
    ApplyDeployment => ApplyDeployment { id, spec, registry_password, volumes, rerun, repeat, source, folder_nodes }
    ApplySecret => ApplySecret { id, namespace, name, sealed, key, digest, equal_to }
    CreateVolume => CreateVolume { id, namespace, name, driver, source, labels, node }
    ReplaceDeployment => Succession { id, successor, rollout_deadline }
    RunSchedule => RunSchedule { id, run, environment }
    EnrolNode => EnrolNode { token, node, name, member, labels }
    EnrolMember => EnrolMember { token, name, address, api_address }
    NewUser => NewUser { id, username, password_hash, role, namespaces }
    UserUpdate => UserUpdate { id, username, password_hash, role, namespaces, all_namespaces, revoke_tokens, expected_version }
    TokenRotation => TokenRotation { id, hash }
    TokenUse => TokenUse { token, at }
    NodeChange => NodeChange { node, epoch, status, held, silent_since }
    NodeUpdate => NodeUpdate { node, labels, schedulable, drain, lost, until_return, shutdown, admit }
    LostRuntime => LostRuntime { node, runtime, since }
    PlacementNote => PlacementNote { deployment, failure }
    Rebalance => Rebalance { moves, within }
    MigrationRequest => Relocation { instance, to }
    AuditedCommand => AuditedCommand { note, command, accepted, author }
    Accepted => AcceptedLosses { names }
    NewCa => NewCa { certificate, key_sealed }
    CaConfirm => CaConfirm { rotation, phase, members, nodes }
    CaStep => CaStep { rotation, phase, force }
    NewIncarnation => NewGeneration {
        generation, member, name, address, api_address, hosts_lost, drill, keeps_members, revokes_access
    }
    NewDataKey => NewDataKey { id, sealed }
    Rekey => Reseal { key, values }
    RekeyedValue => Resealed { value, sealed }
}

oneof! {
    Command => Command in command {
        values {
            Bootstrap, CreateUser, UpdateUser, CreateToken, CreateJoinToken, EnrolNode, EnrolMember, UpdateNode, CreateVolume,
            Audited, BeginGeneration, ConfirmCa, Hook, Rebalance, Reseal, RestartDeployment, RollbackDeployment, RotateCa, RotateDataKey, RotateToken, StepCa,
            RerunFailed, RestartAfterJobs, RunSchedule, Ingress, LoseRuntime, Host, Transfer, Backup, Image, Plain, Release, Trust,
            Problems,
        }
        records {
            Apply { namespaces, configs, secrets, deployments, force, rollout_deadline },
            DeleteDeployments { ids },
            DeleteAnonymousVolumes { namespace, name },
            ScaleDeployment { id, replicas },
            PromoteDeployment { id },
            StopDeployment { id },
            StopSlot { id, slot },
            RestartSlot { id, slot },
            StartDeployment { id, empty, slot, missing, intact },
            SuspendSchedule { id, suspended },
            ConfigureNetwork { enabled, plan },
            SetNamespaceNetwork { name, enabled },
            SetJobRetention { name, retention },
            Prune { namespace, all },
            CreateNamespace { name },
            DeleteNamespace { name },
            SetNamespaceSecurity { name, security },
            PutSecret { id, namespace, name, sealed, key, create },
            DeleteSecret { id, force },
            PutConfig { id, namespace, name, data, binary, labels, create },
            DeleteConfig { id, force },
            DeleteVolume { id, force },
            DeleteUser { id },
            RevokeTokens { ids },
            NoteTokenUse { uses },
            RevokeJoinToken { id },
            UpdateMember { id, address, api_address },
            ActivateMember { id },
            RemoveMember { id },
            RegisterNode { node, boot, info },
            SetNodeStatus { changes },
            RemoveNode { node },
            Claim { node, epoch, instances },
            Report { node, epoch, reports },
            RecordAudit { records },
            SettleDataKey { key },
            Plan { actions },
        }
        tuples {}
    }
}

oneof! {
    PlainCommand => PlainCommand in plain_command {
        values {}
        records { Put { object, create }, Delete { id, force } }
        tuples {}
    }
}

oneof! {
    Action => Action in action {
        values { NotePlacement }
        records {
            CreateInstance { id, deployment, slot, attempt, node, restart, hold },
            ReleaseInstance { instance },
            ForgiveInstance { instance },
            SetGoal { instance, goal, cause },
            LoseInstance { instance },
            DropMove { instance },
            ForgetInstance { instance },
            SetStatus { deployment, status, reason, message, conditions, exit, verdict },
            ForgiveRestarts { deployment },
            NoteRollout { deployment, ready },
            EndRollout { deployment, phase, reason, message },
            StepCanary { deployment, step, message },
            ForgetDeployment { deployment },
            AdvanceSchedule { deployment, time, run, missed },
            ExpireRun { deployment },
            ExpireJob { deployment },
            Autoscale { deployment, from, replicas, message },
        }
        tuples {}
    }
}

oneof! {
    SealedValue => SealedValue in sealed_value {
        values {}
        records {
            Secret { id, version },
            OtherSecretValue { id, number },
            Password { deployment, digest },
            Webhook { id, key },
            Certificate { host, version },
            AcmeAccount {},
            ReleasePassword { release, member, digest },
        }
        tuples {}
    }
}
