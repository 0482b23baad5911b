//! Requests for the replacement of a host.

use reqwest::Method;
use url::form_urlencoded;

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{CreateJoinToken, JoinToken, ObjectReply};

impl Client {
    /// Creates a join token with which one host continues as the existing or removed node with this name or id.
    pub async fn create_replacement_token(
        &self,
        node: &str,
        token: &CreateJoinToken,
    ) -> Result<ObjectReply<JoinToken>, ClientError> {
        let node: String = form_urlencoded::byte_serialize(node.as_bytes()).collect();
        self.call(Request::new(Method::POST, &format!("/cluster/tokens?replace={node}")).json(token)?).await
    }
}
