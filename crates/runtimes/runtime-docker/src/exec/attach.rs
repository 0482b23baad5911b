//! The input and output of the main process of a container.

use std::sync::Arc;
use std::time::Duration;

use bollard::container::LogOutput;
use futures::StreamExt as _;
use ring_runtime::{ExecEvent, ExecSession, RuntimeError, TerminalSize};
use ring_types::InstanceId;
use tokio::sync::oneshot;

use super::input::{Input, Subject};
use super::{held_input, read_ahead, resize_when_started, terminal};
use crate::containers::{Containers, absent};

/// Engines end the connection at Ctrl-P Ctrl-Q, and hold back each Ctrl-P for that. They have no option without such keys.
const DETACH_KEYS: &str = "ctrl-_,ctrl-@,ctrl-_,ctrl-@,ctrl-@,ctrl-_,ctrl-_,ctrl-@,ctrl-_,ctrl-_,ctrl-@,ctrl-@";
const START_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn attach(
    containers: &Arc<Containers>,
    instance: InstanceId,
    size: Option<TerminalSize>,
) -> Result<ExecSession, RuntimeError> {
    let container = containers.inspect(instance).await?.ok_or_else(|| absent(instance))?;
    let stdin = container.config.is_some_and(|config| config.open_stdin == Some(true));
    let (id, client) = (&container.id.unwrap_or_default(), &containers.client);
    let response = client.request(|docker| async move {
        let query = format!("stream=true&stdout=true&stderr=true&stdin={stdin}&detachKeys={DETACH_KEYS}");
        let path = format!("/v{}/containers/{id}/attach?{query}", docker.client_version());
        if size.is_some() {
            return terminal::connect(&client.address(), &path, "").await;
        }
        held_input::connect(&client.address(), &path).await
    });
    let (output, input) = response.await?.map_err(|error| containers.failed("cannot attach to the container", &error))?;
    let subject = Subject::Container(id.clone());
    if let Some(size) = size {
        resize_when_started(Arc::clone(client), subject.clone(), size, START_TIMEOUT);
    }
    let containers = Arc::clone(containers);
    // Without its sender, the channel lets the connection end with the reader.
    let events =
        read_ahead::start(Arc::clone(client), subject.clone(), output, oneshot::channel().1).map(move |read| match read {
            Ok(LogOutput::StdErr { message }) => Ok(ExecEvent::Stderr(message)),
            Ok(other) => Ok(ExecEvent::Stdout(other.into_bytes())),
            Err(error) => Err(containers.failed("cannot read the output of the container", &error)),
        });
    Ok(ExecSession { events: events.boxed(), input: Box::new(Input::new(client, subject, Some(input), size.is_some())) })
}
