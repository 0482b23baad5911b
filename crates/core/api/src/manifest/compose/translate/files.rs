//! Configs and secrets, and their mounts.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use super::context::{Context, Definition, Needs, Service};
use crate::manifest::compose::model::paths::{clean, resolve};
use crate::manifest::compose::model::{Item, Rank, scalars};

/// The configs and secrets that active services mount, as sections of the manifest.
#[derive(Default)]
pub(super) struct Files {
    pub(super) configs: Item,
    pub(super) secrets: Item,
}

impl Files {
    pub(super) fn mounts(&mut self, cx: &Context<'_>, service: &Service<'_>, needs: &mut Needs) -> Vec<Item> {
        let mut by_target = BTreeMap::new();
        for (section, folder) in [("configs", "/"), ("secrets", "/run/secrets")] {
            for reference in service[section].children() {
                let target = Path::new(folder).join(reference["target"].or(&reference["source"]).as_str());
                by_target.insert(clean(&target), (section, reference));
            }
        }
        let mut found = Vec::new();
        for (target, (section, reference)) in by_target {
            let source = reference["source"].or(reference);
            let definition = cx.definition(section, source);
            check(cx, &definition);
            let mut mount = if section == "configs" {
                self.config(cx, source.as_str(), &definition, needs)
            } else {
                self.secret(cx, source.as_str(), &definition, needs)
            };
            mount.set("destination", target.display().to_string());
            mount.set("mode", mode(cx, reference, &definition));
            found.push(reference.with(mount));
        }
        found
    }

    fn config(&mut self, cx: &Context<'_>, label: &str, definition: &Definition<'_>, needs: &mut Needs) -> Item {
        let (file, variable) = (&definition.item["file"], &definition.item["environment"]);
        let key = Path::new(file.as_str()).file_name().and_then(|name| name.to_str()).unwrap_or(label);
        let mut mount = Item::map([("type", "config".into()), ("source", definition.name.clone()), ("key", key.into())]);
        if definition.is_external {
            needs.configs.insert(definition.name.as_str().to_owned());
            return mount;
        }
        let mut config = object(cx, definition);
        if file.is_empty() {
            let content = variable.variable(variable.as_str()).or_else(|| definition.item["content"].text().cloned());
            *config.entry("data").entry(key) = content.unwrap_or_default().into();
        } else {
            let path = cx.project.manifest_path(file);
            match cx.project.read_bytes(&resolve(file)) {
                Err(error) if error.kind() == ErrorKind::IsADirectory => {
                    return Item::map([("type", "volume".into()), ("upload", path), ("permission", "ro".into())]);
                }
                // Compose mounts the file itself, so a program keeps its execute bit.
                Ok(bytes) if bytes.starts_with(b"#!") || bytes.starts_with(b"\x7fELF") => mount.set("mode", "0555"),
                _ => {}
            }
            *config.entry("files").entry(key) = path;
        }
        *self.configs.entry(label) = config;
        mount
    }

    fn secret(&mut self, cx: &Context<'_>, label: &str, definition: &Definition<'_>, needs: &mut Needs) -> Item {
        if definition.is_external {
            needs.secrets.insert(definition.name.as_str().to_owned());
        } else {
            let mut secret = object(cx, definition);
            secret.set("environment", &definition.item["environment"]);
            if !definition.item["file"].is_empty() {
                secret.set("file", cx.project.manifest_path(&definition.item["file"]));
            }
            *self.secrets.entry(label) = secret;
        }
        Item::map([("type", "secret".into()), ("source", definition.name.clone())])
    }
}

fn object(cx: &Context<'_>, definition: &Definition<'_>) -> Item {
    definition.item.with(Item::map([("namespace", cx.merged.namespace.as_str().into()), ("name", definition.name.clone())]))
}

fn check(cx: &Context<'_>, Definition { item, is_external, .. }: &Definition<'_>) {
    // An item without an origin is not defined, which has its own error.
    if *is_external || item.origin.is_none() {
        return;
    }
    let (file, variable) = (&item["file"], &item["environment"]);
    if !item["driver"].or(&item["template_driver"]).is_empty() {
        cx.report.reject(item, "ring has no drivers for this content: remove the driver, and write the final content");
    } else if [file.is_empty(), variable.is_empty(), item["content"].is_null()].iter().filter(|absent| !**absent).count() != 1 {
        cx.report
            .reject(item, "the content needs exactly one source: write file, environment or external, or content for a config");
    } else if !file.is_empty() && !cx.project.exists(&resolve(file)) {
        cx.report.reject(file, format!("{} does not exist: create the file, or correct the path", file.as_str()));
    } else if !variable.is_empty() && variable.variable(variable.as_str()).is_none() {
        cx.report.reject(variable, format!("variable '{}' is not set: set it in .env or in the environment", variable.as_str()));
    }
}

fn mode(cx: &Context<'_>, reference: &Item, definition: &Definition<'_>) -> Item {
    let written = &reference["mode"];
    let Some(mut mode) = scalars::mode(written) else { return written.clone() };
    let has_owner = ["uid", "gid"].iter().any(|key| !matches!(reference[*key].as_str(), "" | "0"));
    // With Compose, a mounted file keeps its local owner.
    if (has_owner || !definition.item["file"].is_empty()) && mode & 0o004 == 0 {
        let reason = "ring cannot set the owner of the file, so all users of the instance can read it: to accept this, remove uid, gid and mode";
        cx.report.warn(Rank::Security, written, reason);
        mode |= (mode >> 6 & 0o5) * 0o011;
    }
    written.with(format!("{mode:04o}"))
}
