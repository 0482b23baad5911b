//! The settings that all HTTP requests of ring share.

use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder};

use super::proxy::Proxy;

/// How requests reach their server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Through the proxy that the environment names for the URL, if there is one.
    Environment,
    /// Never through a proxy.
    Direct,
}

/// Starts a client that follows no redirects, because they would carry credentials or requests to a server that no user has named.
pub fn http_client(route: Route) -> ClientBuilder {
    let builder = Client::builder().redirect(Policy::none()).user_agent(concat!("ring/", env!("CARGO_PKG_VERSION")));
    match route {
        Route::Environment => builder.proxy(reqwest::Proxy::custom(|url| Proxy::for_url(url).map(Proxy::into_url))),
        Route::Direct => builder.no_proxy(),
    }
}
