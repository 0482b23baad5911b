//! The join tokens of `ring host add`. Each is recorded before it exists, so the run after an interruption revokes all of them.

use ring_api::client::Client;
use ring_api::model::{CreateJoinToken, JoinToken};
use ring_types::{JoinTokenId, Span};
use uuid::Uuid;

use super::super::records::{Records, TokenRequest};
use crate::commands::cluster::replacement_token;
use crate::error::CliError;

/// The installation of Docker precedes the use of the token.
const LIFETIME: Span = Span::seconds(30 * 60);

pub(super) struct Tokens<'a> {
    pub(super) records: &'a Records,
    pub(super) client: &'a Client,
}

impl Tokens<'_> {
    /// Creates a token for one use.
    pub(super) async fn create(&self, request: &TokenRequest) -> Result<JoinToken, CliError> {
        let key = Uuid::new_v4().to_string();
        self.records.change(|all| drop(all.token_requests.insert(key.clone(), request.clone())))?;
        self.send(&key, request).await
    }

    pub(super) async fn revoke(&self, id: JoinTokenId) -> Result<(), CliError> {
        match self.client.revoke_join_token(id).await {
            Err(error) if error.status() != Some(404) => Err(error.into()),
            _ => self.records.change(|all| all.tokens.retain(|one| *one != id)),
        }
    }

    pub(super) async fn revoke_leftovers(&self) -> Result<(), CliError> {
        // Only the reply has the id of a token, and the same key gets the same reply.
        for (key, request) in self.records.load()?.token_requests {
            match self.send(&key, &request).await {
                Ok(_) => {}
                Err(CliError::Api(error)) if error.retryable() || error.status().is_none() => return Err(error.into()),
                // A refusal must not block all later runs. No host has the secret of this token, and it expires.
                Err(_) => self.records.change(|all| drop(all.token_requests.remove(&key)))?,
            }
        }
        for id in self.records.load()?.tokens {
            self.revoke(id).await?;
        }
        Ok(())
    }

    async fn send(&self, key: &str, request: &TokenRequest) -> Result<JoinToken, CliError> {
        let client = self.client.clone().with_idempotency_key(key);
        let wanted = CreateJoinToken { role: request.role, expires_in: Some(LIFETIME), uses: Some(1) };
        let token = match &request.replace {
            Some(node) => replacement_token(&client, node, &CreateJoinToken { uses: None, ..wanted }).await?,
            None => client.create_join_token(&wanted).await?.object,
        };
        self.records.change(|all| {
            all.token_requests.remove(key);
            all.tokens.push(token.id);
        })?;
        Ok(token)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::convert::Infallible;
    use std::sync::{Arc, Mutex};

    use hyper::body::Incoming;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper::{Method, Request, Response};
    use hyper_util::rt::TokioIo;
    use ring_api::client::{ClientTimeouts, Hosts};
    use ring_api::model::JoinRole;
    use serde_json::json;
    use tokio::net::TcpListener;
    use tokio::sync::Notify;

    use super::*;

    /// A control node whose first reply never arrives. The id of a token is its key. The node `back` cannot be replaced,
    /// and the reply for `garbled` is invalid.
    #[derive(Default)]
    struct ControlNode {
        valid: Mutex<BTreeSet<String>>,
        created: Notify,
    }

    impl ControlNode {
        async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<String>, Infallible> {
            let reply = |status: u16, body: serde_json::Value| {
                let media_type = if status == 200 { "application/json" } else { ring_api::problem::MEDIA_TYPE };
                let head = Response::builder().status(status).header(ring_api::FORMAT_HEADER, ring_types::DataFormat::CURRENT.0);
                Ok(head.header("content-type", media_type).body(body.to_string()).unwrap())
            };
            if request.uri().path() == "/healthz" {
                return reply(200, json!({ "status": "ok" }));
            }
            if request.method() == Method::DELETE {
                self.valid.lock().unwrap().remove(request.uri().path().rsplit('/').next().unwrap());
                return reply(200, json!({ "revision": 2 }));
            }
            if request.uri().query() == Some("replace=back") {
                return reply(409, json!({ "title": "Conflict", "status": 409, "code": "object.conflict", "detail": "it runs" }));
            }
            if request.uri().query() == Some("replace=garbled") {
                return reply(200, json!([]));
            }
            let id = request.headers()[ring_api::IDEMPOTENCY_KEY].to_str().unwrap();
            if self.valid.lock().unwrap().insert(id.to_owned()) {
                self.created.notify_one();
                std::future::pending::<()>().await;
            }
            reply(200, json!({ "id": id, "role": "agent", "join_command": "ring cluster join --replace lost", "revision": 1 }))
        }

        async fn start() -> (Arc<Self>, Client) {
            let (node, listener) = (Arc::new(Self::default()), TcpListener::bind("127.0.0.1:0").await.unwrap());
            let (served, address) = (node.clone(), listener.local_addr().unwrap().to_string());
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let node = served.clone();
                    let service = service_fn(move |request| node.clone().answer(request));
                    tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
                }
            });
            let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
            (node, Client::new(Hosts::parse(&address, "http", 0).unwrap(), None, ClientTimeouts::default()).unwrap())
        }
    }

    fn is_empty(records: &Records) -> bool {
        records.load().is_ok_and(|all| all.tokens.is_empty() && all.token_requests.is_empty())
    }

    #[tokio::test]
    async fn the_next_run_revokes_a_token_whose_reply_has_not_arrived() {
        let ((node, client), dir) = (ControlNode::start().await, tempfile::tempdir().unwrap());
        let tokens = Tokens { records: &Records::in_folder(dir.path()), client: &client };
        for replace in [None, Some("lost".to_owned())] {
            let request = TokenRequest { role: JoinRole::Agent, replace };
            tokio::select! {
                result = tokens.create(&request) => panic!("the request has ended: {result:?}"),
                () = node.created.notified() => {}
            }
        }
        assert_eq!(node.valid.lock().unwrap().len(), 2);
        tokens.revoke_leftovers().await.unwrap();
        assert!(node.valid.lock().unwrap().is_empty() && is_empty(tokens.records));
    }

    #[tokio::test]
    async fn a_request_with_an_unknown_result_stays_recorded() {
        let ((_, client), dir) = (ControlNode::start().await, tempfile::tempdir().unwrap());
        let tokens = Tokens { records: &Records::in_folder(dir.path()), client: &client };
        tokens.create(&TokenRequest { role: JoinRole::Agent, replace: Some("garbled".to_owned()) }).await.unwrap_err();
        tokens.revoke_leftovers().await.unwrap_err();
        assert_eq!(tokens.records.load().unwrap().token_requests.len(), 1);
    }

    #[tokio::test]
    async fn a_refused_request_blocks_no_later_run() {
        let ((_, client), dir) = (ControlNode::start().await, tempfile::tempdir().unwrap());
        let tokens = Tokens { records: &Records::in_folder(dir.path()), client: &client };
        tokens.create(&TokenRequest { role: JoinRole::Agent, replace: Some("back".to_owned()) }).await.unwrap_err();
        tokens.revoke_leftovers().await.unwrap();
        assert!(is_empty(tokens.records));
    }
}
