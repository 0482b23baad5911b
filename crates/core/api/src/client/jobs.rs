//! Requests for schedules and parallel jobs.

use reqwest::Method;
use ring_types::{DeploymentId, IndexStatus};

use super::endpoints::with_namespace;
use super::send::Request;
use super::{Client, ClientError};
use crate::model::{ApplyReply, JobIndex, ObjectReply, Schedule, StartRun};

impl Client {
    /// Lists the scheduled jobs of one or all namespaces.
    pub async fn schedules(&self, namespace: Option<&str>) -> Result<Vec<Schedule>, ClientError> {
        self.call(Request::new(Method::GET, &with_namespace("/schedules", namespace))).await
    }

    /// Returns a scheduled job with its runs.
    pub async fn schedule(&self, id: DeploymentId) -> Result<Schedule, ClientError> {
        self.call(Request::new(Method::GET, &format!("/schedules/{id}"))).await
    }

    /// Starts a manual run of a scheduled job.
    pub async fn run_schedule(&self, id: DeploymentId, run: &StartRun) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/schedules/{id}/run")).json(run)?).await
    }

    /// Suspends a schedule. Existing runs continue.
    pub async fn suspend_schedule(&self, id: DeploymentId) -> Result<ObjectReply<Schedule>, ClientError> {
        self.call(Request::new(Method::POST, &format!("/schedules/{id}/suspend"))).await
    }

    /// Resumes a schedule with its next time.
    pub async fn resume_schedule(&self, id: DeploymentId) -> Result<ObjectReply<Schedule>, ClientError> {
        self.call(Request::new(Method::POST, &format!("/schedules/{id}/resume"))).await
    }

    /// Lists the indexes of a parallel job, in ascending order.
    pub async fn indexes(&self, id: DeploymentId, status: Option<IndexStatus>) -> Result<Vec<JobIndex>, ClientError> {
        let query = status.map_or_default(|status| format!("?status={status}"));
        self.call(Request::new(Method::GET, &format!("/deployments/{id}/indexes{query}"))).await
    }

    /// Lists the artifacts of an ended job.
    pub async fn artifacts(&self, id: DeploymentId) -> Result<Vec<crate::model::JobArtifacts>, ClientError> {
        self.call(Request::new(Method::GET, &format!("/deployments/{id}/artifacts"))).await
    }

    /// Replaces a failed parallel job by one that omits the completed indexes.
    pub async fn rerun_failed(&self, id: DeploymentId) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/rerun-failed"))).await
    }
}
