//! Backup targets, and the snapshots of the cluster in them.

use axum::extract::State as Shared;
use ring_api::model::{BackupTarget, ClusterBackup, CreateBackupTarget, RevisionReply};
use ring_api::problem::Problem;
use ring_api::query;
use ring_state::{BackupCommand, SnapshotPlan};
use ring_types::{BackupLocation, BucketOptions, CalendarError, ConsequenceKind, Name, Retention, Rule, Schedule};
use ring_volume_coordinator::{BucketKeys, verify_target};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::lookup::{cluster, unsuitable};
use crate::App;
use crate::body::{Body, Id, Json};
use crate::commit::{RequestContext, parse_name};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::view::transfer::backup_target;

const MAX_AUTHORITY: usize = 64 << 10;

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(list_backup_targets, create_backup_target),
        routes!(delete_backup_target),
        routes!(resume_backup_target),
        routes!(back_up_cluster),
    ]
}

/// Lists the backup targets, without their keys.
#[utoipa::path(get, path = "/cluster/backup-targets", tag = "backups",
    responses((status = 200, body = Vec<BackupTarget>)))]
async fn list_backup_targets(Shared(app): Shared<App>, StateView { state, .. }: StateView) -> Json<Vec<BackupTarget>> {
    Json(state.backup_targets().map(|target| backup_target(&state, target, app.store.now())).collect())
}

/// Creates a backup target. The control node first tests a bucket with a small object. The first target gets hourly snapshots of
/// the cluster, and hourly backups of each named volume without a policy.
#[utoipa::path(post, path = "/cluster/backup-targets", tag = "backups", request_body = CreateBackupTarget,
    params(("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = BackupTarget), (status = 409, body = Problem), (status = 422, body = Problem)))]
async fn create_backup_target(
    Shared(app): Shared<App>,
    request: RequestContext,
    Body(body): Body<CreateBackupTarget>,
) -> Result<Json<BackupTarget>> {
    let (name, replace) = (parse_name("name", &body.name)?, body.replace);
    let options = BucketOptions { authority: body.authority.clone(), virtual_hosts: body.virtual_hosts };
    let (location, keys) = location(body)?;
    let sealed = keys.seal(&app.secret, &name)?;
    let is_folder = matches!(location, BackupLocation::Folder { .. });
    if let BackupLocation::Folder { path } = &location {
        check_folder(path).await?;
    } else {
        verify_target(location.clone(), options.clone(), keys)
            .await
            .map_err(|error| unsuitable(format!("backup target '{name}': {error}")))?;
    }
    let options = Some(options).filter(|options| *options != BucketOptions::default());
    let target =
        commit(&app, &request, BackupCommand::PutTarget { name: name.clone(), location, sealed, replace, options }).await?;
    if is_folder {
        cluster(&app).survey_folder(&name).await;
    }
    Ok(target)
}

/// Control nodes store the snapshots of the cluster there, so each must have the folder.
async fn check_folder(path: &str) -> Result<()> {
    let advice = "create or mount it on all nodes and control nodes first";
    let found = tokio::fs::read_dir(path).await;
    found
        .map(drop)
        .map_err(|error| invalid("path", &format!("the control node cannot open the folder {path}: {error}; {advice}")))
}

/// Deletes a backup target. Its backups stay.
#[utoipa::path(delete, path = "/cluster/backup-targets/{name}", tag = "backups",
    params(("name" = String, Path), ("force" = Option<bool>, Query)),
    responses((status = 200, body = RevisionReply), (status = 400, body = Problem), (status = 404, body = Problem),
        (status = 409, body = Problem)))]
async fn delete_backup_target(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(name): Id<Name>,
    Query(query): Query,
) -> Result<Json<RevisionReply>> {
    let force = query::flag(&query, "force")?;
    let request = if force { request.accepting(ConsequenceKind::BackupRemoved) } else { request };
    let done = app.commit(&request, BackupCommand::DeleteTarget { name, force }.into()).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// Lets a restored cluster write to a target again.
#[utoipa::path(post, path = "/cluster/backup-targets/{name}/resume", tag = "backups",
    params(("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = BackupTarget), (status = 404, body = Problem), (status = 409, body = Problem)))]
async fn resume_backup_target(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(name): Id<Name>,
) -> Result<Json<BackupTarget>> {
    commit(&app, &request, BackupCommand::ResumeTarget { name }).await
}

/// Requests a snapshot of the cluster in a target, and sets or removes the schedule of further ones.
#[utoipa::path(post, path = "/cluster/backup-targets/{name}/snapshots", tag = "backups", request_body = ClusterBackup,
    params(("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = BackupTarget), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn back_up_cluster(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(name): Id<Name>,
    Body(body): Body<ClusterBackup>,
) -> Result<Json<BackupTarget>> {
    if let Some(schedule) = body.schedule.as_deref() {
        if body.off {
            return Err(invalid("off", "off removes the schedule: remove one of the two"));
        }
        Schedule::new(schedule)
            .calendar()
            .map_err(|(CalendarError::Cron(message) | CalendarError::Timezone(message))| invalid("schedule", &message))?;
    }
    for (field, count) in [("keep_last", body.keep_last), ("keep_daily", body.keep_daily)] {
        if count > Retention::MAX {
            return Err(invalid(field, &format!("{field} is {count}: write at most {}", Retention::MAX)));
        }
    }
    let keep = Retention { last: body.keep_last, daily: body.keep_daily, ..Retention::default() };
    let plan = body.schedule.map(|schedule| SnapshotPlan { schedule, keep });
    commit(
        &app,
        &request,
        if body.off { BackupCommand::StopSnapshots { name } } else { BackupCommand::RequestSnapshot { name, plan } },
    )
    .await
}

async fn commit(app: &App, request: &RequestContext, command: BackupCommand) -> Result<Json<BackupTarget>> {
    let name = command.target().clone();
    let (_, state) = app.commit_and_read(request, command.into()).await?;
    Ok(Json(backup_target(&state, state.existing_target(name.as_str())?, app.store.now())))
}

fn location(body: CreateBackupTarget) -> Result<(BackupLocation, BucketKeys)> {
    let CreateBackupTarget { path, endpoint, bucket, prefix, region, access_key, secret_key, authority, virtual_hosts, .. } =
        body;
    if authority.as_ref().is_some_and(|pem| pem.len() > MAX_AUTHORITY || pem.contains("PRIVATE KEY")) {
        return Err(invalid("authority", "write only the certificates of the server or its authority, at most 64 KiB"));
    }
    if let Some(path) = path {
        if virtual_hosts || [endpoint, bucket, prefix, region, access_key, secret_key, authority].iter().any(Option::is_some) {
            return Err(invalid("path", "a target is a folder or a bucket: remove path, or the fields of the bucket"));
        }
        let path = path.trim_end_matches('/').to_owned();
        if !path.starts_with('/') || path.contains(char::is_control) {
            return Err(invalid("path", "write the absolute path of a folder on the nodes, such as /mnt/backups"));
        }
        return Ok((BackupLocation::Folder { path }, BucketKeys::default()));
    }
    let required = |field: &str, value: Option<String>| {
        let value = value.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        value.ok_or_else(|| invalid(field, &format!("a bucket needs {field}: add it, or write path for a folder")))
    };
    let endpoint = required("endpoint", endpoint)?.trim_end_matches('/').to_owned();
    // All readers of the target see its endpoint, so it must not contain a login.
    if !(endpoint.starts_with("https://") || endpoint.starts_with("http://")) || endpoint.contains(['@', '?', '#']) {
        return Err(invalid("endpoint", "write a URL without a login, such as https://s3.example.com"));
    }
    let bucket = required("bucket", bucket)?;
    Name::new(&bucket).map_err(|error| invalid("bucket", &format!("the name {error}: write a folder as prefix")))?;
    let prefix = prefix.unwrap_or_default().trim_matches('/').to_owned();
    if !prefix.is_empty() && prefix.split('/').any(|part| matches!(part, "" | "." | "..") || part.contains(char::is_control)) {
        return Err(invalid("prefix", "write names between single slashes, such as ring/production"));
    }
    let region = region.unwrap_or_else(|| BackupLocation::DEFAULT_REGION.to_owned());
    let keys = BucketKeys { access_key: required("access_key", access_key)?, secret_key: required("secret_key", secret_key)? };
    Ok((BackupLocation::Bucket { endpoint, bucket, prefix, region }, keys))
}

fn invalid(field: &str, message: &str) -> ApiError {
    ApiError::violation(field, &format!("backup_target.{field}"), Rule::Invalid, message)
}
