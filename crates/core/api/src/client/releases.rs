//! Requests for releases and canaries.

use reqwest::Method;
use ring_types::DeploymentId;
use serde::Serialize;
use url::form_urlencoded::{self, Serializer};

use super::endpoints::{with_namespace, with_query};
use super::ordered::OrderedManifest;
use super::send::Request;
use super::{Client, ClientError};
use crate::model::{
    AbortRelease, ApplyReply, Canary, PlanReply, PromoteRelease, Release, ReleaseDetails, ReleaseDiff, ReleaseReply,
    RollbackRelease, Traffic,
};

/// The options of an apply. All except `force`, `rerun`, `repeat` and `unset` need a manifest with `release`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApplyOptions {
    /// Replaces all instances together, including those of unchanged deployments.
    pub force: bool,
    /// Text for the history.
    pub note: Option<String>,
    /// Deletes the deployments that left the manifest, when the release has succeeded. Their data stays.
    pub prune: bool,
    /// Rejects the request unless the newest release has this number. 0 requires an empty history.
    pub if_release: Option<u64>,
    /// Runs finished jobs again, in the order of their dependencies.
    pub rerun: bool,
    /// The labels of deployments that get new instances although they are unchanged.
    pub repeat: Vec<String>,
    /// `LABEL:FIELD` for each field that was made with an unset variable. A change of its deployed value is a loss.
    pub unset: Vec<String>,
    /// The names of the files of the manifest, for the history.
    pub files: Vec<String>,
    /// The release keeps the members that the manifest lacks.
    pub partial: bool,
    /// The names of deployments that the manifest lacks, although they have not left it. A prune keeps them.
    pub spared: Vec<String>,
}

impl ApplyOptions {
    fn path(&self, dry_run: bool) -> String {
        let flag = |is_set: bool| is_set.then(|| "true".to_owned());
        let pairs = [
            ("dry_run", flag(dry_run)),
            ("force", flag(self.force)),
            ("rerun", flag(self.rerun)),
            ("note", self.note.clone()),
            ("prune", flag(self.prune)),
            ("partial", flag(self.partial)),
            ("if_release", self.if_release.map(|number| number.to_string())),
        ];
        let lists = [("repeat", &self.repeat), ("unset", &self.unset), ("file", &self.files), ("spare", &self.spared)];
        let listed = lists.into_iter().flat_map(|(key, values)| values.iter().map(move |value| (key, Some(value.clone()))));
        with_pairs("/deployments", pairs.into_iter().chain(listed))
    }
}

fn with_pairs<'a>(path: &str, pairs: impl IntoIterator<Item = (&'a str, Option<String>)>) -> String {
    let present = pairs.into_iter().filter_map(|(key, value)| Some((key, value?)));
    with_query(path, &Serializer::new(String::new()).extend_pairs(present).finish())
}

fn release_path(namespace: &str, name: &str, last: impl std::fmt::Display) -> String {
    let [namespace, name] = [namespace, name].map(|text| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>());
    format!("/releases/{namespace}/{name}/{last}")
}

impl Client {
    /// As [`Client::apply_in_order`], with the options and the result of a release.
    pub async fn apply_with(
        &self,
        manifest: &serde_json::Value,
        labels: &[&str],
        options: &ApplyOptions,
    ) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &options.path(false)).json(&OrderedManifest { manifest, labels })?).await
    }

    /// The changes that [`Client::apply_with`] would cause.
    pub async fn plan_with(
        &self,
        manifest: &serde_json::Value,
        labels: &[&str],
        options: &ApplyOptions,
    ) -> Result<PlanReply, ClientError> {
        self.call(Request::new(Method::POST, &options.path(true)).json(&OrderedManifest { manifest, labels })?).await
    }

    /// Lists the kept releases, from the newest to the oldest.
    pub async fn releases(&self, namespace: Option<&str>, name: Option<&str>) -> Result<Vec<Release>, ClientError> {
        let path = with_pairs("/releases", [("namespace", namespace.map(str::to_owned)), ("name", name.map(str::to_owned))]);
        self.call(Request::new(Method::GET, &path)).await
    }

    /// Returns a release with its contents.
    pub async fn release(&self, namespace: &str, name: &str, number: u64) -> Result<ReleaseDetails, ClientError> {
        self.call(Request::new(Method::GET, &release_path(namespace, name, number))).await
    }

    /// Compares two releases. The default of `to` is the newest one, and that of `from` is the one before `to`.
    pub async fn release_diff(
        &self,
        namespace: &str,
        name: &str,
        from: Option<u64>,
        to: Option<u64>,
    ) -> Result<ReleaseDiff, ClientError> {
        let pairs = [("from", from), ("to", to)].map(|(key, number)| (key, number.map(|number| number.to_string())));
        self.call(Request::new(Method::GET, &with_pairs(&release_path(namespace, name, "diff"), pairs))).await
    }

    /// Starts a release that restores the images and configs of an earlier one. It runs no job.
    pub async fn rollback_release(
        &self,
        namespace: &str,
        name: &str,
        body: &RollbackRelease,
    ) -> Result<ReleaseReply, ClientError> {
        self.change_release(&release_path(namespace, name, "rollback"), body).await
    }

    /// Ends the running release, and returns to the last successful one.
    pub async fn abort_release(&self, namespace: &str, name: &str, body: &AbortRelease) -> Result<ReleaseReply, ClientError> {
        self.change_release(&release_path(namespace, name, "abort"), body).await
    }

    /// Promotes all canaries of the running release.
    pub async fn promote_release(&self, namespace: &str, name: &str, body: &PromoteRelease) -> Result<ReleaseReply, ClientError> {
        self.change_release(&release_path(namespace, name, "promote"), body).await
    }

    async fn change_release(&self, path: &str, body: &impl Serialize) -> Result<ReleaseReply, ClientError> {
        self.call(Request::new(Method::POST, path).json(body)?).await
    }

    /// Promotes the canary of one worker.
    pub async fn promote_deployment(&self, id: DeploymentId) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/promote"))).await
    }

    /// Lists the updates with a canary that have not ended.
    pub async fn canaries(&self, namespace: Option<&str>) -> Result<Vec<Canary>, ClientError> {
        self.call(Request::new(Method::GET, &with_namespace("/canaries", namespace))).await
    }

    /// The recent requests of each route.
    pub async fn ingress_traffic(&self) -> Result<Traffic, ClientError> {
        self.call(Request::new(Method::GET, "/ingress/traffic")).await
    }
}

#[cfg(test)]
mod tests {
    use super::ApplyOptions;

    #[test]
    fn a_note_stays_text_in_the_query() {
        assert_eq!(ApplyOptions::default().path(false), "/deployments");
        let options = ApplyOptions { note: Some("a&prune=true #1".to_owned()), if_release: Some(0), ..ApplyOptions::default() };
        assert_eq!(options.path(true), "/deployments?dry_run=true&note=a%26prune%3Dtrue+%231&if_release=0");
    }
}
