//! Requests for passwords, security levels and test runs of prune.

use reqwest::Method;
use ring_types::{Name, SecurityLevel, UserId};

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{ChangePassword, ChangeUser, Namespace, NamespaceSecurity, ObjectReply, Prune, PruneReply, User};

impl Client {
    /// Changes a user.
    pub async fn change_user(&self, id: UserId, change: &ChangeUser) -> Result<ObjectReply<User>, ClientError> {
        self.call(Request::new(Method::PUT, &format!("/users/{id}")).json(change)?).await
    }

    /// Changes the password of the current user. All its login sessions end, including the current one.
    pub async fn change_password(&self, change: &ChangePassword) -> Result<ObjectReply<User>, ClientError> {
        self.call(Request::new(Method::POST, "/users/me/password").json(change)?).await
    }

    /// Sets the security level of a namespace. `None` selects the default of the control nodes.
    pub async fn set_namespace_security(
        &self,
        name: &Name,
        level: Option<SecurityLevel>,
    ) -> Result<ObjectReply<Namespace>, ClientError> {
        let path = format!("/namespaces/{name}/security");
        self.call(Request::new(Method::PUT, &path).json(&NamespaceSecurity { level })?).await
    }

    /// The deployments that [`Client::prune`] would delete. This request changes nothing.
    pub async fn prune_dry_run(&self, name: &Name, all: bool) -> Result<PruneReply, ClientError> {
        let path = format!("/namespaces/{name}/prune?dry_run=true");
        self.call(Request::new(Method::POST, &path).json(&Prune { all })?).await
    }
}
