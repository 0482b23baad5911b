//! Problems, silences and the past.

use reqwest::Method;
use ring_types::{Name, Span};

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{FoundRequests, OpenProblem, PutSilence, Silence, TimelineEvent, UsageHistory};
use crate::query::HistoryQuery;

impl Client {
    /// Lists the problems, the most urgent first. With a namespace, those of other namespaces are omitted.
    pub async fn problems(&self, namespace: Option<&str>) -> Result<Vec<OpenProblem>, ClientError> {
        let query = HistoryQuery { namespace: namespace.map(str::to_owned), ..HistoryQuery::default() };
        self.call(Request::new(Method::GET, &path("/problems", &query))).await
    }

    /// Lists the silences that have not expired.
    pub async fn silences(&self) -> Result<Vec<Silence>, ClientError> {
        self.call(Request::new(Method::GET, "/silences")).await
    }

    /// Starts or replaces a silence. A zero duration ends it.
    pub async fn put_silence(&self, target: &str, duration: Span) -> Result<Silence, ClientError> {
        self.call(Request::new(Method::PUT, "/silences").json(&PutSilence { target: target.to_owned(), duration })?).await
    }

    /// Returns entries of the timeline, the oldest first.
    pub async fn timeline(&self, query: &HistoryQuery) -> Result<Vec<TimelineEvent>, ClientError> {
        self.call(Request::new(Method::GET, &path("/events", query))).await
    }

    /// Returns the past usage of deployments.
    pub async fn usage_history(&self, query: &HistoryQuery) -> Result<UsageHistory, ClientError> {
        self.call(Request::new(Method::GET, &path("/usage", query))).await
    }

    /// Returns the past usage of hosts.
    pub async fn host_usage_history(&self, query: &HistoryQuery) -> Result<UsageHistory, ClientError> {
        self.call(Request::new(Method::GET, &path("/nodes/usage", query))).await
    }

    /// Searches the access logs of all ingress nodes.
    pub async fn search_requests(&self, namespace: &Name, query: &HistoryQuery) -> Result<FoundRequests, ClientError> {
        self.call(Request::new(Method::GET, &path(&format!("/namespaces/{namespace}/requests"), query))).await
    }
}

fn path(base: &str, query: &HistoryQuery) -> String {
    let query = query.encode();
    if query.is_empty() { base.to_owned() } else { format!("{base}?{query}") }
}
