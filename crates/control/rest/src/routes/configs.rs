//! Requests for configs.

use ring_api::errors::ErrorCode;
use ring_api::model::{self, Contents, ObjectReply, PutConfig};
use ring_api::query;
use ring_ca::ids;
use ring_state::{Command, Config, State};
use ring_store::Committed;
use ring_types::{ConfigId, NOT_SHOWN, Name, Rule, placeholder_message};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::resource::{Change, Served, find_visible};
use super::resource_openapi::Descriptions;
use crate::auth::{Caller, Resource, Verb};
use crate::body::{Body, Id, Json};
use crate::error::{ApiError, Result};
use crate::view::differences::shown_files;
use crate::{App, view};

impl Served for model::Config {
    type Row = Config;

    const DESCRIPTIONS: Descriptions = Descriptions {
        list: "Lists the visible configs, sorted by namespace and name.",
        get: "One config with its contents. The private ones need `reveal=true` and `configs:write`.",
        get_flags: &["reveal"],
        create: "Creates a config.",
        create_errors: &[409],
        delete: "Deletes a config. A config that a deployment mounts needs `force=true`.",
        delete_flags: &["force"],
        delete_errors: &[409],
    };

    fn view(_: &State, config: &Config) -> Self {
        Self {
            id: config.id,
            namespace: config.namespace.to_string(),
            name: config.name.to_string(),
            data: shown_files(&config.data, &config.private),
            binary: shown_files(&view::base64(&config.binary), &config.private),
            labels: config.labels.clone(),
            created_at: Some(config.created_at),
            updated_at: Some(config.updated_at),
            version: config.version.0,
        }
    }

    fn view_one(caller: &Caller, state: &State, config: &Config, query: &str) -> Result<Self> {
        if !query::flag(query, "reveal")? {
            return Ok(Self::view(state, config));
        }
        caller.require(Verb::Write, Resource::Configs)?;
        crate::commit::check_not_halted(state)?;
        Ok(Self { data: config.data.clone(), binary: view::base64(&config.binary), ..Self::view(state, config) })
    }

    async fn create(change: &Change, namespace: Name, name: Name, body: PutConfig) -> Result<Committed> {
        let id = ConfigId(ids::derive(change.request.0, "config"));
        let (data, binary) = contents(&body)?;
        change.commit(Command::PutConfig { id, namespace, name, data, binary, labels: body.labels, create: true }).await
    }

    async fn delete(change: &Change, id: ConfigId, query: &str) -> Result<Committed> {
        change.commit(Command::DeleteConfig { id, force: query::flag(query, "force")? }).await
    }

    fn own_routes() -> Vec<UtoipaMethodRouter<App>> {
        vec![routes!(replace_config)]
    }
}

/// Replaces the contents of a config. Running instances keep the old contents.
#[utoipa::path(put, path = "/configs/{id}", tag = "configs", params(("id" = String, Path)), request_body = PutConfig,
    responses((status = 200, body = model::Config)))]
async fn replace_config(
    change: Change,
    Id(id): Id<ConfigId>,
    Body(body): Body<PutConfig>,
) -> Result<Json<ObjectReply<model::Config>>> {
    let Config { namespace, name, .. } = find_visible::<model::Config>(&change.state, &change.caller, id)?;
    if namespace.as_str() != body.namespace || name.as_str() != body.name {
        let detail = format!("config '{id}' has the name '{namespace}/{name}', and a config cannot be renamed");
        return Err(ApiError::new(ErrorCode::ConfigRenamed, detail));
    }
    let (data, binary) = contents(&body)?;
    let labels = body.labels;
    let command =
        Command::PutConfig { id, namespace: namespace.clone(), name: name.clone(), data, binary, labels, create: false };
    let done = change.commit(command).await?;
    change.reply(done, namespace, name).await
}

fn contents(body: &PutConfig) -> Result<Contents> {
    if let Some((key, _)) = body.data.iter().find(|(_, content)| content.contains(NOT_SHOWN)) {
        return Err(ApiError::violation(&format!("data.{key}"), "config.data", Rule::Invalid, placeholder_message("config")));
    }
    let wrong =
        |(key, message): (String, String)| ApiError::violation(&format!("binary.{key}"), "config.binary", Rule::Invalid, message);
    body.contents().map_err(wrong)
}
