//! Opens and closes the ports that the settings and the view require.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use ring_proxy::{ListenerKind, Proxy};
use ring_types::ingress::{IngressView, RouteKey};
use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

use crate::settings::Settings;

/// The kernel reduces this to `net.core.somaxconn`.
const BACKLOG: i32 = 65_535;
const ALL: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];

pub(super) struct Listeners {
    settings: Settings,
    /// Copies of the descriptors of the proxy, for a successor.
    open: BTreeMap<(ListenerKind, SocketAddr), Arc<TcpListener>>,
    pub(super) problems: BTreeSet<String>,
}

impl Listeners {
    pub(super) fn new(settings: Settings) -> Self {
        Self { settings, open: BTreeMap::new(), problems: BTreeSet::new() }
    }

    pub(super) fn sockets(&self) -> Vec<Arc<TcpListener>> {
        self.open.values().cloned().collect()
    }

    /// Closes the copies, and ends all retries.
    pub(super) fn release(&mut self) {
        self.open.clear();
        self.problems.clear();
    }

    /// No port is open without a view, because all requests would fail.
    fn wanted(&self, view: &IngressView) -> BTreeSet<(ListenerKind, SocketAddr)> {
        if view.options.is_none() {
            return BTreeSet::new();
        }
        let addresses = if self.settings.address.is_some() { self.settings.address.as_slice() } else { ALL.as_slice() };
        let web = [(ListenerKind::Http, self.settings.http_port), (ListenerKind::Https, self.settings.https_port)];
        let tcp = view.routes.range(RouteKey::Tcp(0)..).filter_map(|(_, served)| served.route.listen);
        let ports = web.into_iter().chain(tcp.map(|port| (ListenerKind::Tcp(port), port)));
        ports.flat_map(|(kind, port)| addresses.iter().map(move |ip| (kind, SocketAddr::new(*ip, port)))).collect()
    }

    /// Uses the sockets of a predecessor that match the settings, and opens the other ports.
    pub(super) fn inherit(&mut self, proxy: &Proxy, view: &IngressView, sockets: Vec<TcpListener>) -> io::Result<()> {
        let wanted = self.wanted(view);
        for socket in sockets {
            let local = socket.local_addr()?;
            if let Some(key) = wanted.iter().find(|(_, address)| *address == local) {
                self.add(proxy, *key, socket)?;
            }
        }
        self.follow(proxy, view);
        Ok(())
    }

    pub(super) fn follow(&mut self, proxy: &Proxy, view: &IngressView) {
        let wanted = self.wanted(view);
        for ((kind, _), _) in self.open.extract_if(.., |key, _| !wanted.contains(key)) {
            proxy.close(kind);
        }
        let mut problems = BTreeSet::new();
        for key @ (kind, address) in wanted {
            if !self.open.contains_key(&key)
                && let Err(error) = self.bind(kind, address).and_then(|socket| self.add(proxy, key, socket))
            {
                let is_missing = matches!(Errno::from_io_error(&error), Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL));
                let is_optional = self.settings.address.is_none() && address.is_ipv6();
                if !(is_missing && is_optional) {
                    problems.insert(problem(kind, address.port(), &error));
                }
            }
        }
        for problem in problems.difference(&self.problems) {
            tracing::warn!("{problem}");
        }
        self.problems = problems;
    }

    fn add(&mut self, proxy: &Proxy, key: (ListenerKind, SocketAddr), socket: TcpListener) -> io::Result<()> {
        proxy.listen(key.0, socket.try_clone()?)?;
        self.open.insert(key, Arc::new(socket));
        Ok(())
    }

    fn bind(&self, kind: ListenerKind, address: SocketAddr) -> io::Result<TcpListener> {
        if [self.settings.http_port, self.settings.https_port].map(ListenerKind::Tcp).contains(&kind) {
            return Err(io::Error::new(ErrorKind::InvalidInput, "this node uses the port for HTTP or HTTPS"));
        }
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        if address.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(socket.into())
    }
}

fn problem(kind: ListenerKind, port: u16, error: &io::Error) -> String {
    let field = match kind {
        ListenerKind::Http => "server.ingress.http_port",
        ListenerKind::Https => "server.ingress.https_port",
        ListenerKind::Tcp(_) => "`listen` of the route",
    };
    match error.kind() {
        ErrorKind::AddrInUse => {
            format!("port {port} is in use: stop the program that `ss -ltnp sport = :{port}` shows, or change {field}")
        }
        ErrorKind::PermissionDenied => {
            format!("port {port} is not permitted: start the agent as root, or set {field} above 1023")
        }
        ErrorKind::AddrNotAvailable => "this host does not have the address in server.ingress.address: change it".to_owned(),
        _ => format!("cannot listen on port {port}: {error}; check {field}"),
    }
}
