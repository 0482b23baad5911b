//! Log streams without a size limit, and searches.

use reqwest::Method;
use ring_types::{DeploymentId, Name};

use super::send::Request;
use super::{Client, ClientError, Follow};
use crate::model::{DeletedLogs, LogItem, LogSearchEvent};
use crate::query::{LogQuery, LogSearchQuery};

impl Client {
    /// Streams the output of a deployment. With `follow`, the stream continues with new lines. If a control node fails, another
    /// one continues the stream.
    pub fn output(&self, id: DeploymentId, query: &LogQuery) -> Follow<LogItem> {
        let (path, query) = (format!("/deployments/{id}/logs"), query.encode());
        Follow::new(self.clone(), if query.is_empty() { path } else { format!("{path}?{query}") })
    }

    /// Searches the output of a namespace on all its nodes. The search is finished only after an event with
    /// [`LogSearchEvent::end`], because another control node cannot continue it.
    pub fn search_logs(&self, namespace: &Name, query: &LogSearchQuery) -> Follow<LogSearchEvent> {
        Follow::new(self.clone(), namespace_path(namespace, query))
    }

    /// Deletes the archived output of deployments, given by names or ids. An empty list selects the whole namespace.
    pub async fn delete_logs(&self, namespace: &Name, deployments: &[String]) -> Result<DeletedLogs, ClientError> {
        let query = LogSearchQuery { deployments: deployments.to_vec(), ..LogSearchQuery::default() };
        self.call(Request::new(Method::DELETE, &namespace_path(namespace, &query))).await
    }
}

fn namespace_path(namespace: &Name, query: &LogSearchQuery) -> String {
    let (path, query) = (format!("/namespaces/{namespace}/logs"), query.encode());
    if query.is_empty() { path } else { format!("{path}?{query}") }
}
