//! `ring login --trust`: sends a browser to the issuer, and receives its redirect on loopback or from standard input.

use std::convert::Infallible;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use ring_api::client::Client;
use ring_api::model::{LoginReply, OidcLogin};
use ring_types::Name;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use url::{Host, Url};

use super::browser;
use crate::error::{CliError, Exit, io_message};
use crate::output::{print_note, print_warning};
use crate::terminal::read_input;

/// Some issuers accept only a registered port.
pub(super) const CALLBACK: &str = "http://127.0.0.1:3039/callback";
const PATIENCE: Duration = Duration::from_mins(10);
const MAX_LINE: usize = 64 << 10;

#[derive(Debug, Args)]
pub(super) struct BrowserArgs {
    /// Log in with a browser, at the issuer of this trust rule
    #[arg(long, value_name = "RULE", conflicts_with_all = ["username", "password"])]
    pub(super) trust: Option<Name>,
    /// Loopback URL to which the issuer redirects the browser; port 0 selects a free port
    #[arg(long, value_name = "URL", default_value = CALLBACK, requires = "trust")]
    callback: Url,
    /// Print the URL of the issuer without opening a browser
    #[arg(long, alias = "no-open", requires = "trust")]
    no_browser: bool,
}

/// The query of a redirect that belongs to this login.
struct Redirect(String);

impl Redirect {
    fn new(query: Option<&str>, state: &str) -> Option<Self> {
        Some(Self(query?.to_owned())).filter(|redirect| redirect.get("state").as_deref() == Some(state))
    }

    fn get(&self, name: &str) -> Option<String> {
        url::form_urlencoded::parse(self.0.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    }

    fn code(&self) -> Result<String, CliError> {
        self.get("code").ok_or_else(|| {
            let reason = ["error", "error_description"].iter().filter_map(|name| self.get(name)).collect::<Vec<_>>().join(": ");
            let message = format!("the issuer has ended the login: {}", reason.replace(char::is_control, " "));
            CliError::wait_ended(Exit::Denied, message, "try again, or ask the administrator of the issuer for access")
        })
    }
}

pub(super) async fn log_in(client: &Client, rule: &Name, args: &BrowserArgs) -> Result<LoginReply, CliError> {
    let (listener, callback) = listen(args.callback.clone()).await?;
    let started = client.start_oidc_login(rule.as_str(), callback.as_str()).await?;
    // The opener of the system would also start programs for other schemes.
    let page = Url::parse(&started.url).ok().filter(|url| matches!(url.scheme(), "https" | "http"));
    let page =
        page.ok_or_else(|| CliError::failed("the control node has sent no web address", "check the address with: ring context"))?;
    print_note(&format!("Log in at:\n\n  {page}\n"));
    print_note("If the browser runs on another host, its last page does not load. Then paste the address of that page here.");
    if !args.no_browser && browser::open_public(page.as_str()).is_err() {
        print_warning("cannot start a browser; open the URL yourself");
    }
    let redirect = tokio::select! {
        received = receive(&listener, &started.state) => received?,
        Some(pasted) = read_pasted(&started.state) => pasted,
        () = tokio::time::sleep(PATIENCE) => {
            let hint = format!("check that the issuer allows the redirect URL {callback}, and try again");
            return Err(CliError::wait_ended(Exit::Denied, "the browser has not returned within 10 minutes", hint));
        }
    };
    let mut login = OidcLogin::default();
    (login.rule, login.code, login.iss) = (rule.to_string(), Some(redirect.code()?), redirect.get("iss"));
    (login.verifier, login.redirect_uri) = (Some(started.verifier), Some(callback.into()));
    Ok(client.oidc_login(&login).await?)
}

/// Returns the URL with the port of the listener.
async fn listen(mut url: Url) -> Result<(TcpListener, Url), CliError> {
    let ip = match (url.scheme(), url.host()) {
        ("http", Some(Host::Domain("localhost") | Host::Ipv4(Ipv4Addr::LOCALHOST))) => Ipv4Addr::LOCALHOST.into(),
        ("http", Some(Host::Ipv6(Ipv6Addr::LOCALHOST))) => Ipv6Addr::LOCALHOST.into(),
        _ => return Err(CliError::Usage(format!("--callback needs a loopback URL, such as {CALLBACK}"))),
    };
    let address = SocketAddr::new(ip, url.port().unwrap_or(80));
    let listener = TcpListener::bind(address).await.map_err(|error| {
        let hint = "end another login, or choose another port with --callback, which the issuer must allow";
        CliError::failed(format!("cannot listen on {address}: {}", io_message(&error)), hint)
    })?;
    // Each HTTP URL can have a port.
    let _ = url.set_port(Some(listener.local_addr().map_err(CliError::Runtime)?.port()));
    Ok((listener, url))
}

/// Browsers also open idle connections and ask for icons, and any page can send requests to this port.
async fn receive(listener: &TcpListener, state: &str) -> Result<Redirect, CliError> {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => drop(connections.spawn(answer(accepted.map_err(CliError::Runtime)?.0, state.to_owned()))),
            Some(answered) = connections.join_next() => if let Ok(Some(redirect)) = answered {
                return Ok(redirect);
            },
        }
    }
}

async fn answer(stream: TcpStream, state: String) -> Option<Redirect> {
    let found = std::sync::OnceLock::new();
    let service = service_fn(|request: Request<_>| {
        let (status, text) = match Redirect::new(request.uri().query(), &state).map(|redirect| found.set(redirect)) {
            Some(_) => (StatusCode::OK, "You can close this page. The terminal shows the result of the login.\n"),
            None => (StatusCode::NOT_FOUND, "This page belongs to no current login. Open the URL that the terminal shows.\n"),
        };
        let response =
            Response::builder().status(status).header("content-type", "text/plain").header("cache-control", "no-store");
        std::future::ready(Ok::<_, Infallible>(response.body(Full::<Bytes>::from(text)).unwrap_or_default()))
    });
    // The redirect also counts if the browser has not read the page.
    let _ =
        http1::Builder::new().timer(TokioTimer::new()).keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
    found.into_inner()
}

/// None at the end of the input.
async fn read_pasted(state: &str) -> Option<Redirect> {
    let (mut input, mut line) = (read_input(), Vec::new());
    loop {
        for byte in input.recv().await?.ok()? {
            if byte != b'\n' {
                line.extend((line.len() < MAX_LINE).then_some(byte));
                continue;
            }
            let text = String::from_utf8_lossy(&std::mem::take(&mut line)).trim().to_owned();
            let query = text.split_once('?').and_then(|(_, rest)| rest.split('#').next());
            // The address of the issuer's page has the same state.
            match Redirect::new(query, state).filter(|redirect| redirect.get("redirect_uri").is_none()) {
                Some(redirect) => return Some(redirect),
                None if text.is_empty() => {}
                None => print_warning("this is not the address of the last page of this login; paste it completely"),
            }
        }
    }
}
