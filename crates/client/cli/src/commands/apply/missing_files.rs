//! Notices that a request lacks a file of the last release. One forgotten `-f` can remove the routes and backups of a site.

use std::io::{self, IsTerminal};
use std::path::Path;

use ring_api::client::Client;
use ring_api::model::Release;
use ring_types::ReleaseStatus;

use super::loaded::LoadedManifest;
use crate::commands::token::confirm;
use crate::error::CliError;
use crate::output::print_warning;
use crate::rows::release_title;

/// A release stores no more names.
const MAX_FILES: usize = 64;

/// Folders are omitted, because each run of a pipeline can have another one. Empty for a large number of files.
pub(super) fn file_names(paths: &[String]) -> Vec<String> {
    let name =
        |path: &String| Path::new(path).file_name().map_or_else(|| path.clone(), |name| name.to_string_lossy().into_owned());
    paths.iter().filter(|_| paths.len() <= MAX_FILES).map(name).collect()
}

/// The names in `before` that `now` lacks. A single file with another name is the same manifest, and unknown names prove nothing.
fn missing<'a>(before: &'a [String], now: &[String]) -> Vec<&'a str> {
    if before.len() < 2 || now.is_empty() {
        return Vec::new();
    }
    let mut unmatched: Vec<_> = now.iter().collect();
    let mut take = |name: &&String| unmatched.iter().position(|other| other == name).map(|at| unmatched.swap_remove(at));
    before.iter().filter(|name| take(name).is_none()).map(String::as_str).collect()
}

/// The warning for a request with the files `now`. `subject` names the request.
pub(crate) fn describe(last: &Release, now: &[String], subject: &str) -> Option<String> {
    let names = missing(&last.files, now).join(", ");
    let title = release_title(last);
    (!names.is_empty())
        .then(|| format!("{subject} lacks {names} of {title}, so its deployments lose what these files have added"))
}

/// Prints the warning. On a terminal it also asks, unless `is_confirmed`.
pub(crate) fn warn_or_ask(warning: &str, is_confirmed: bool, hint: &str) -> Result<(), CliError> {
    print_warning(warning);
    if is_confirmed || !io::stdin().is_terminal() || !io::stderr().is_terminal() || confirm("continue?")? {
        return Ok(());
    }
    Err(CliError::failed("nothing was changed", hint))
}

/// Compares a manifest with the last success of its release. An error is left to the apply, which has the same cause.
pub(crate) async fn check(client: &Client, loaded: &LoadedManifest, is_confirmed: bool) -> Result<(), CliError> {
    let Some((release, first)) = loaded.manifest.release.as_ref().zip(loaded.specs().next()) else { return Ok(()) };
    let history = client.releases(Some(first.namespace.as_str()), Some(release.name.as_str())).await.unwrap_or_default();
    let last = history.iter().max_by_key(|one| (one.status == ReleaseStatus::Succeeded, one.number));
    let Some(warning) = last.and_then(|last| describe(last, &loaded.files, "this apply")) else { return Ok(()) };
    warn_or_ask(&warning, is_confirmed, "add each file with -f FILE, or show the changes with: ring diff")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lost_part_of_several_files_is_missing() {
        let names = |text: &str| file_names(&text.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
        for (before, now, expected) in [
            ("compose.yaml prod.yaml", "/run/7/compose.yaml", "prod.yaml"),
            ("compose.yaml prod.yaml", "compose.yaml staging.yaml", "prod.yaml"),
            ("base/app.yaml prod/app.yaml", "base/app.yaml", "app.yaml"),
            ("compose.yaml prod.yaml", "prod.yaml compose.yaml more.yaml", ""),
            ("build-1.yaml", "build-2.yaml", ""),
            ("compose.yaml prod.yaml", "", ""),
        ] {
            assert_eq!(missing(&names(before), &names(now)).join(" "), expected, "{before} -> {now}");
        }
    }
}
