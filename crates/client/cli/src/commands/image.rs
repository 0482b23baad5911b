//! `ring image`: the images that the cluster stores.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::Image;
use ring_types::Name;
use ring_types::image::{PREFIX, StoredRef};

use super::image_progress::{image_error, sent_summary, until_interrupt, with_progress};
use super::namespaced::{List, for_each_id};
use crate::amounts::format_size;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Cell, Reply, Row};
use crate::push::{Engine, Reporter, Selection, Target, push_archive};

/// `ring image`
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Store an image of the local engine or of an archive; only missing layers are sent
    Push(Push),
    /// List stored images and uploads
    #[command(visible_alias = "ls")]
    List(List),
    /// Delete stored images that no deployment or release uses
    #[command(visible_alias = "rm")]
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct Push {
    /// Image in the local engine, or in the archive
    #[arg(required_unless_present_all = ["archive", "stored_as"])]
    image: Option<String>,
    /// Read a file of `docker save` or an OCI archive, without an engine
    #[arg(long, value_name = "FILE")]
    archive: Option<PathBuf>,
    /// Name in the cluster [default: IMAGE without its registry]
    #[arg(long = "as", value_name = "NAME:TAG")]
    stored_as: Option<String>,
    /// Namespace of the image [default: the namespace of the context]
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    namespace: Option<Name>,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// NAME:TAG or NAME@DIGEST; NAME alone stands for all its images
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<String>,
    /// Namespace of the images [default: the namespace of the context]
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    namespace: Option<Name>,
}

pub(crate) async fn run(context: &Context, command: ImageCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        ImageCommand::Push(args) => {
            let namespace = context.namespace(args.namespace.as_ref());
            until_interrupt("the cluster keeps the parts that it has received", Box::pin(push(&client, &namespace, args))).await
        }
        ImageCommand::List(args) => {
            args.show_with_notes(&client, async |namespace| client.images(namespace).await, missing_lines).await
        }
        ImageCommand::Delete(args) => {
            let namespace = context.namespace(args.namespace.as_ref());
            for_each_id(&args.images, async |image| {
                client.delete_image(&namespace, image.trim_start_matches(PREFIX)).await?;
                Ok(format!("image {image} deleted from namespace {namespace}"))
            })
            .await
        }
    }
}

async fn push(client: &Client, namespace: &Name, args: Push) -> Result<Reply, CliError> {
    let image = args.image.as_deref().unwrap_or_default();
    let stored = stored_name(args.stored_as.as_deref().unwrap_or_else(|| without_registry(image)))?;
    let subject = format!("image {}", args.image.as_ref().unwrap_or(&stored.name));
    let platforms: Vec<_> = client.node_platforms().await?.into_iter().map(|one| one.platform).collect();
    let send = async |reporter: &Reporter| {
        let target = Target { client, namespace, name: &stored.name, tag: Some(stored.tag_or_default()), reporter };
        if let Some(archive) = &args.archive {
            let selection = Selection { image: args.image.clone(), platform: platforms.first().cloned() };
            return push_archive(archive, &selection, target).await.map(Some);
        }
        let engine = Engine::detect().await?;
        let Some(found) = engine.find_for(image, &platforms).await? else { return Ok(None) };
        engine.push(&found, target).await.map(Some)
    };
    let pushed = with_progress(&subject, send).await.map_err(|error| image_error(&subject, error))?.ok_or_else(|| {
        CliError::failed(format!("the local engine has no {subject}"), "build or pull it first, or name a file with --archive")
    })?;
    let is_foreign = !platforms.is_empty() && !platforms.iter().any(|platform| pushed.platform.starts_with(platform));
    let warning = is_foreign
        .then(|| format!("no node can run the platform {}; build the image with --platform {}", pushed.platform, platforms[0]));
    Ok(Reply::line(&pushed.reference).note(format!("{subject}: {}", sent_summary(&pushed))).warn(warning))
}

fn stored_name(text: &str) -> Result<StoredRef, CliError> {
    let reason = match text.parse::<StoredRef>() {
        Ok(stored) if stored.digest.is_none() && stored.name != "sha256" => return Ok(stored),
        Ok(_) => "a digest is not a name".to_owned(),
        Err(reason) => reason,
    };
    Err(CliError::failed(format!("cannot store the image as '{text}': {reason}"), "select a name with: --as NAME:TAG"))
}

fn without_registry(image: &str) -> &str {
    ring_types::image::split_registry(image).map_or(image, |(_, rest)| rest)
}

/// One line for each image that no node can get.
pub(super) fn missing_lines(images: &[Image]) -> Vec<String> {
    let line = |image: &Image| {
        let users = if image.used_by.is_empty() { String::new() } else { format!(" ({})", image.used_by.join(", ")) };
        let (name, namespace) = (Row::name(image), &image.namespace);
        format!("image {name} of namespace {namespace}{users} is missing on all reachable control nodes; push or apply it again")
    };
    images.iter().filter(|image| image.missing).map(line).collect()
}

impl Row for Image {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Namespace", false),
        ("Name", false),
        ("Tags", false),
        ("Digest", false),
        ("Platform", true),
        ("Size", false),
        ("Pushed", false),
        ("Copies", false),
        ("Used by", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["Pushed", "Used by"];

    fn cells(&self) -> Vec<Cell> {
        vec![
            self.namespace.as_str().into(),
            self.name.as_str().into(),
            self.tags.join(",").into(),
            self.digest.trim_start_matches("sha256:").chars().take(12).collect::<String>().into(),
            self.platform.as_str().into(),
            format_size(self.size_bytes).into(),
            Cell::time(self.pushed_at),
            if self.missing { Cell::status("missing") } else { self.copies.to_string().into() },
            Cell::keep_start(self.used_by.join(", ")),
        ]
    }

    fn name(&self) -> String {
        self.tags.first().map_or_else(|| format!("{}@{}", self.name, self.digest), |tag| format!("{}:{tag}", self.name))
    }
}
