//! Requests for the retention of finished jobs.

use reqwest::Method;
use ring_types::{Name, Span};

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{JobRetention, ObjectReply, SetJobRetention};

impl Client {
    /// The retention of the finished jobs of a namespace.
    pub async fn job_retention(&self, namespace: &Name) -> Result<JobRetention, ClientError> {
        self.call(Request::new(Method::GET, &format!("/namespaces/{namespace}/retention"))).await
    }

    /// Sets the time after which the finished jobs of a namespace are deleted. `None` keeps them.
    pub async fn set_job_retention(
        &self,
        namespace: &Name,
        finished_jobs: Option<Span>,
    ) -> Result<ObjectReply<JobRetention>, ClientError> {
        let path = format!("/namespaces/{namespace}/retention");
        self.call(Request::new(Method::PUT, &path).json(&SetJobRetention { finished_jobs })?).await
    }
}
