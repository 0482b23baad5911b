//! The output of the main process of a container, before the log driver changes or deletes it.

use std::sync::Arc;

use bollard::container::LogOutput;
use bollard::errors::Error;
use futures::{FutureExt as _, StreamExt as _, stream};
use http_body_util::BodyExt as _;
use hyper::Request;
use ring_runtime::{LiveOutput, LogSource, RuntimeError};
use ring_types::InstanceId;
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

use super::input::Subject;
use super::{held_input, read_ahead};
use crate::client::status;
use crate::containers::{Containers, absent};
use crate::http;
use crate::state::was_started;

pub(crate) async fn live_output(containers: &Arc<Containers>, instance: InstanceId) -> Result<LiveOutput, RuntimeError> {
    let client = &containers.client;
    let id = containers.inspect(instance).await?.and_then(|container| container.id).ok_or_else(|| absent(instance))?;
    let (address, path) = (client.address(), format!("/v{}/containers/{id}", client.docker().await?.client_version()));
    let attach = format!("{path}/attach?stream=true&stdout=true&stderr=true");
    let response = client.request(|_| held_input::connect_output(&address, &attach)).await?;
    let output = response.map_err(|error| containers.failed("cannot attach to the container", &error))?;
    let removal = AbortOnDropHandle::new(tokio::spawn(wait(address.clone(), format!("{path}/wait?condition=removed"))));
    // The start request of an earlier agent can still be in progress.
    if containers.inspect(instance).await?.and_then(|container| container.state).is_none_or(|state| was_started(&state)) {
        return Err(RuntimeError::other("the container has started already"));
    }
    let end = stream::once(check_end(address, path, removal)).filter_map(async |end| end.err().map(Err));
    let output = read_ahead::start(Arc::clone(client), Subject::Container(id), output.chain(end).boxed(), oneshot::channel().1);
    let containers = Arc::clone(containers);
    let pieces = output.map(move |read| match read {
        Ok(LogOutput::StdErr { message }) => Ok((LogSource::Stderr, message)),
        Ok(other) => Ok((LogSource::Stdout, other.into_bytes())),
        Err(error) => Err(containers.failed("cannot read the output of the container", &error)),
    });
    Ok(pieces.boxed())
}

async fn wait(address: String, path: String) -> Result<(), Error> {
    http::send(&address, Request::post(path), String::new()).await?.into_body().collect().await?;
    Ok(())
}

/// An engine that ends closes the connection just as the exit of the container does. It also ends the wait for the `removal`.
async fn check_end(address: String, path: String, removal: AbortOnDropHandle<Result<(), Error>>) -> Result<(), Error> {
    let is_removed = match wait(address, format!("{path}/wait?condition=not-running")).await {
        Err(error) if status(&error) == Some(404) => true,
        exit => exit.map(|()| false)?,
    };
    match removal.now_or_never() {
        None => Ok(()),
        Some(Ok(Ok(()))) if is_removed => Ok(()),
        Some(_) => Err(std::io::Error::other("the engine has restarted").into()),
    }
}
