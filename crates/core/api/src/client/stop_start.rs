//! Requests that stop and start deployments.

use reqwest::Method;
use ring_types::DeploymentId;

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{ApplyReply, StartDeployment};

impl Client {
    /// Stops a worker or cancels a job, without deleting it. Returns before the instances have ended.
    pub async fn stop_deployment(&self, id: DeploymentId) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/stop"))).await
    }

    /// Stops one slot of a worker. Returns before its instance has ended.
    pub async fn stop_slot(&self, id: DeploymentId, slot: u32) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/stop?slot={slot}"))).await
    }

    /// Replaces the instance of one slot of a worker.
    pub async fn restart_slot(&self, id: DeploymentId, slot: u32) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/restart?slot={slot}"))).await
    }

    /// Starts a stopped worker, or slots that wait for their data.
    pub async fn start_deployment(&self, id: DeploymentId, start: &StartDeployment) -> Result<ApplyReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/start")).json(start)?).await
    }
}
