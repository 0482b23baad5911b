//! Checks of the connection to the cluster: ports, control node, login and access to hosts.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use ring_api::client::{Client, ClientError, ClientTimeouts};
use ring_api::errors::ErrorCode;
use ring_api::model::Namespace;
use ring_config::{ApiSection, KeyLocation, Paths};
use ring_types::SecurityLevel;

use super::check::Check;
use crate::context::{Context, Target, single_attempt};
use crate::error::{CliError, io_message};
use crate::platform::Platform;

/// The timeouts are short, because this host may not belong to a cluster.
const TIMEOUTS: ClientTimeouts = single_attempt(Duration::from_secs(3));

/// Checks the connection of this user to the selected cluster. `node` has the paths of the node on this host.
pub(super) async fn check_cluster(context: &Context, node: &Paths) -> Vec<Check> {
    const NAME: &str = "cluster";
    let target = match context.usable_target() {
        Ok(target) => target,
        Err(error) => return vec![Check::warning(NAME, with_hint(&error))],
    };
    if let Err(error) = check_health(&target).await {
        let detail = match error {
            CliError::Api(ClientError::Problem(problem)) if problem.is(ErrorCode::RequestHttps) => {
                let next = "to log in, run the `ring login` command that the control node prints at its start";
                return vec![Check::ok(NAME, format!("{} answers with HTTPS; {next}", target.hosts))];
            }
            CliError::Api(ClientError::Unreachable(_)) if super::service::missing_disk(node).is_some() => {
                format!("{error}; repair the data directory first")
            }
            CliError::Api(ClientError::Unreachable(_)) => format!("{error}; {}", next_step(&KeyLocation::find(node))),
            _ => with_hint(&error),
        };
        return vec![Check::missing(NAME, false, detail)];
    }
    let client = match context.client() {
        Ok(client) => client.with_patience(TIMEOUTS),
        Err(error) => return vec![Check::missing(NAME, false, with_hint(&error))],
    };
    match client.me().await {
        Ok(user) => {
            let reached = Check::ok(NAME, format!("{} answers; you are '{}'", target.hosts, user.username));
            [Some(reached), host_access(&client).await].into_iter().flatten().collect()
        }
        Err(error) => vec![Check::warning(NAME, with_hint(&error.into()))],
    }
}

/// The host of an agent already belongs to a cluster, and must not start another one.
fn next_step(host: &KeyLocation) -> &'static str {
    match host {
        KeyLocation::Agent => "this host runs only an agent; to use the cluster from here: ring login --host CONTROL-NODE",
        _ => Platform::CURRENT.without_node("start a node: ring dev, or ring server start"),
    }
}

async fn check_health(target: &Target) -> Result<(), CliError> {
    target.client(None)?.with_patience(TIMEOUTS).health().await?;
    Ok(())
}

/// An error with its next step.
fn with_hint(error: &CliError) -> String {
    let report = error.report();
    [Some(report.message), report.hint].into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// Checks which namespaces give access to hosts. `None` if the user may not list them.
async fn host_access(client: &Client) -> Option<Check> {
    Some(check_host_access(&client.namespaces().await.ok()?))
}

fn check_host_access(namespaces: &[Namespace]) -> Check {
    const NAME: &str = "namespaces";
    let open = namespaces.iter().filter(|one| one.effective_security == Some(SecurityLevel::Privileged));
    let names: Vec<_> = open.map(|one| one.name.as_str()).collect();
    if names.is_empty() {
        return Check::ok(NAME, "no namespace gives access to hosts");
    }
    let detail = format!(
        "users who can deploy in {} have root access to hosts; to prevent this: ring namespace security NAME baseline",
        names.join(", ")
    );
    Check::warning(NAME, detail)
}

/// The port must be free, or used by ring itself.
pub(super) async fn api_port(port: u16) -> Check {
    const NAME: &str = "api port";
    let Err(error) = bind(port) else { return Check::ok(NAME, format!("{port} is free")) };
    // Plain HTTP needs no trusted authority, and a control node with TLS answers it with an error of its own.
    let local = Target { context: String::new(), hosts: format!("http://127.0.0.1:{port}"), api: ApiSection::default() };
    if is_ring(&local).await {
        return Check::ok(NAME, format!("{port} is used by ring"));
    }
    let next = "use another one: ring server start --api-listen 127.0.0.1:PORT";
    match error.kind() {
        io::ErrorKind::AddrInUse if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() => {
            Check::missing(NAME, false, format!("{port} is in use at one address of this host, possibly by ring"))
        }
        io::ErrorKind::AddrInUse => Check::failed(NAME, format!("{port} is used by another program; {next}")),
        _ => Check::failed(NAME, format!("{port}: {}; {next}", io_message(&error))),
    }
}

/// The data format does not matter: a control node keeps its port after another release has replaced the program.
async fn is_ring(target: &Target) -> bool {
    let Ok(client) = target.client(None) else { return false };
    match client.any_format().with_patience(TIMEOUTS).health().await {
        Ok(_) => true,
        Err(error) => error.is(ErrorCode::RequestHttps) || error.is(ErrorCode::FormatMismatch),
    }
}

pub(super) fn cluster_port(port: u16) -> Check {
    const NAME: &str = "cluster port";
    match bind(port) {
        Ok(()) => Check::ok(NAME, format!("{port} is free")),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            let next = "if it is another program, use another port: ring server start --advertise 127.0.0.1:PORT";
            Check::missing(NAME, false, format!("{port} is in use, possibly by ring; {next}"))
        }
        Err(error) => Check::failed(NAME, format!("{port}: {}", io_message(&error))),
    }
}

fn bind(port: u16) -> io::Result<()> {
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::super::check::CheckResult;
    use super::*;

    #[test]
    fn namespaces_with_access_to_hosts_are_named() {
        let namespace = |name: &str, effective_security| Namespace {
            name: name.to_owned(),
            created_at: None,
            deployments: 0,
            secrets: 0,
            configs: 0,
            volumes: 0,
            security: None,
            effective_security,
            version: 1,
        };
        let open = namespace("ci", Some(SecurityLevel::Privileged));
        let closed = namespace("shop", Some(SecurityLevel::Baseline));
        let told = check_host_access(&[open, closed.clone()]);
        assert_eq!(told.result, CheckResult::Warning);
        assert!(told.detail.contains("in ci have") && !told.detail.contains("shop"), "{}", told.detail);
        assert_eq!(check_host_access(&[closed, namespace("old", None)]).result, CheckResult::Ok);
    }

    #[test]
    fn only_a_host_without_an_agent_is_advised_to_start_a_node() {
        assert!(next_step(&KeyLocation::Agent).contains("ring login"));
        assert!(next_step(&KeyLocation::FromEnvironment).contains("ring dev"));
    }

    #[tokio::test]
    async fn a_control_node_with_tls_another_format_or_one_address_is_no_other_program() {
        use std::io::{Read as _, Write as _};
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let problem = |code| serde_json::to_string(&ring_api::problem::Problem::new(code, "no")).unwrap();
        let header = |format: u32| format!("{}: {format}\r\n", ring_api::FORMAT_HEADER);
        let current = ring_types::DataFormat::CURRENT.0;
        for (ip, header, body, expected) in [
            ("127.0.0.1", header(current), problem(ErrorCode::RequestHttps), CheckResult::Ok),
            ("127.0.0.1", header(current + 1), problem(ErrorCode::RequestHttps), CheckResult::Ok),
            ("127.0.0.1", header(current + 1), problem(ErrorCode::FormatMismatch), CheckResult::Ok),
            ("127.0.0.1", String::new(), "a page".to_owned(), CheckResult::Failed),
            ("127.0.0.2", String::new(), String::new(), CheckResult::Absent),
        ] {
            let listener = TcpListener::bind((ip, 0)).unwrap();
            let port = listener.local_addr().unwrap().port();
            std::thread::spawn(move || {
                for mut stream in listener.incoming().flatten() {
                    let _ = stream.read(&mut [0; 1024]);
                    write!(stream, "HTTP/1.0 400 -\r\n{header}content-type: application/problem+json\r\n\r\n{body}").unwrap();
                }
            });
            assert_eq!(api_port(port).await.result, expected);
        }
    }

    #[test]
    fn a_port_in_use_is_not_free() {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert_eq!(cluster_port(port).result, CheckResult::Absent);
    }
}
