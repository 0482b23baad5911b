//! The image of a service: pulled, built, or built by another service.

use super::context::{Context, Service};
use super::environment::with_inherited;
use crate::manifest::compose::model::paths::resolve;
use crate::manifest::compose::model::{Item, Rank};

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let (image, platform) = (&service["image"], &service["platform"]);
    if !image.is_empty() || (cx.keep_variables && image.has_unset_variable() && service["build"].is_null()) {
        *out.entry("image") = image.clone();
    }
    let is_linux = platform.as_str().split_once('/').is_none_or(|(system, _)| system == "linux");
    if !is_linux {
        cx.report.reject(platform, "nodes run only images for Linux: use such an image, and remove the key");
    }
    let providers = cx.services.iter().filter(|other| produces(cx, other, image.as_str()));
    if let Some(builder) = std::iter::once(service).chain(providers).find(|one| builds(cx, one)) {
        out.set("build", build(cx, builder));
        return;
    }
    if image.is_empty() && service["x-ring"]["image"].is_empty() {
        cx.report.reject(service.item, "the service has no image: add image or build");
    }
    if is_linux && !platform.is_empty() {
        let reason = "each node pulls the image for its own processor: if they differ, select nodes with x-ring.placement";
        cx.report.warn(Rank::Tuning, platform, reason);
    }
    let policy = match service["pull_policy"].as_str() {
        "" | "missing" | "if_not_present" | "build" => "IfNotPresent",
        "never" => "Never",
        "always" | "refresh" | "daily" | "weekly" => "Always",
        other if other.starts_with("every_") => "Always",
        _ => return cx.report.reject(&service["pull_policy"], "the policy is unknown: write always, missing, never or build"),
    };
    out.set("config.image_pull_policy", policy);
}

fn produces(cx: &Context<'_>, builder: &Service<'_>, image: &str) -> bool {
    let default = Item::from(format!("{}-{}", cx.merged.name, builder.name));
    let mut tags = builder["build"]["tags"].children().chain([builder["image"].or(&default)]);
    tags.any(|tag| tag.as_str().trim_end_matches(":latest") == image.trim_end_matches(":latest"))
}

/// Many published files have both keys, and their users download no sources. Compose pulls the image for them.
fn builds(cx: &Context<'_>, service: &Service<'_>) -> bool {
    let build = &service["build"];
    if build.is_null() || service["image"].is_empty() {
        return !build.is_null();
    }
    let context = context(build);
    let dockerfile = resolve(&context).join(build["dockerfile"].or(&"Dockerfile".into()).as_str());
    match service["pull_policy"].as_str() {
        "always" => false,
        "build" => true,
        _ if is_remote(&context) || !build["dockerfile_inline"].is_empty() || cx.project.exists(&dockerfile) => true,
        _ => {
            let reason = "the Dockerfile does not exist, so the nodes pull the image: correct the path, or remove build";
            cx.report.warn(Rank::Behaviour, build, reason);
            false
        }
    }
}

fn context(build: &Item) -> Item {
    build["context"].or(&build.with(".")).clone()
}

fn is_remote(context: &Item) -> bool {
    context.as_str().contains("://")
        || ["git@", "github.com/", "service:"].iter().any(|start| context.as_str().starts_with(start))
}

fn build(cx: &Context<'_>, service: &Service<'_>) -> Item {
    let written = &service["build"];
    let location = |context: &Item| if is_remote(context) { context.clone() } else { cx.project.manifest_path(context) };
    let mut out = written.with(Item::map([("context", location(&context(written)))]));
    let keys = "dockerfile dockerfile_inline target labels network no_cache pull cache_from cache_to extra_hosts shm_size ssh";
    for key in keys.split(' ') {
        out.set(key, &written[key]);
    }
    if !written["no_cache_filter"].is_empty() {
        out.set("no_cache", Item::plain(true));
    }
    out.set("args", with_inherited(cx, &written["args"]));
    out.set("platform", &service["platform"]);
    out.set("additional_contexts", Item::map(written["additional_contexts"].entries().map(|(name, one)| (name, location(one)))));
    out.set("secrets", written["secrets"].children().map(|one| secret(cx, one)).collect::<Item>());
    out
}

fn secret(cx: &Context<'_>, reference: &Item) -> Item {
    let definition = cx.definition("secrets", reference["source"].or(reference)).item;
    let mut out = Item::map([("id", reference["target"].or(&reference["source"]).clone())]);
    out.set("env", &definition["environment"]);
    if !definition["file"].is_empty() {
        out.set("file", cx.project.manifest_path(&definition["file"]));
    }
    reference.with(out)
}
