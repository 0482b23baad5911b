//! Opens and closes the ports that the settings and the view require.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use ring_proxy::{ListenerKind, Proxy};
use ring_types::ingress::{IngressView, RouteKey};
use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

use super::foreign_ports::ForeignPorts;
use crate::settings::Settings;

/// The kernel reduces this to `net.core.somaxconn`.
const BACKLOG: i32 = 65_535;
const ALL: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];

pub(super) struct Listeners {
    settings: Settings,
    /// Copies of the descriptors of the proxy, for a successor.
    open: BTreeMap<(ListenerKind, SocketAddr), Arc<TcpListener>>,
    foreign: ForeignPorts,
    pub(super) problems: BTreeMap<ListenerKind, String>,
}

impl Listeners {
    pub(super) fn new(settings: Settings, foreign: ForeignPorts) -> Self {
        Self { settings, open: BTreeMap::new(), foreign, problems: BTreeMap::new() }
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
        self.foreign.release(view.options.as_ref().map_or(&[], |options| &options.takeover_ports));
        let missing: Vec<_> = wanted.into_iter().filter(|key| !self.open.contains_key(key)).collect();
        let before = std::mem::take(&mut self.problems);
        for keys in missing.chunk_by(|a, b| a.0 == b.0) {
            let (kind, port) = (keys[0].0, keys[0].1.port());
            if let Err(problem) = self.open_port(proxy, keys) {
                // The ingress retries a port until it opens, so it logs only a changed problem.
                if before.get(&kind) != Some(&problem) {
                    tracing::warn!("{problem}");
                }
                self.problems.insert(kind, problem);
            } else if before.contains_key(&kind) {
                tracing::warn!("port {port} has become available, and now belongs to the ingress");
            }
        }
    }

    /// Opens the missing addresses of one port.
    fn open_port(&mut self, proxy: &Proxy, keys: &[(ListenerKind, SocketAddr)]) -> Result<(), String> {
        let (kind, port) = (keys[0].0, keys[0].1.port());
        let is_route = matches!(kind, ListenerKind::Tcp(_));
        if is_route && self.foreign.contains(port) {
            return Err(left_to_other_program(port));
        }
        let (mut sockets, mut failure) = (Vec::new(), None);
        for &key @ (_, address) in keys {
            match self.bind(kind, address) {
                Ok(socket) => sockets.push((key, socket)),
                // A route with the other address family would get the clients that prefer this family.
                Err(error) if is_route && error.kind() == ErrorKind::AddrInUse => {
                    drop(sockets);
                    return Err(self.leave_port(proxy, port, &error));
                }
                Err(error) if self.is_optional(address, &error) => {}
                Err(error) => failure = Some(error),
            }
        }
        for (key, socket) in sockets {
            failure = self.add(proxy, key, socket).err().or(failure);
        }
        failure.map_or(Ok(()), |error| Err(problem(kind, port, &error)))
    }

    /// Handles a route whose port is in use, and returns the problem.
    fn leave_port(&mut self, proxy: &Proxy, port: u16, error: &io::Error) -> String {
        let kind = ListenerKind::Tcp(port);
        self.foreign.inspect(port);
        if !self.foreign.contains(port) {
            return problem(kind, port, error);
        }
        // A predecessor can have passed on a socket of the other address family.
        self.open.retain(|key, _| key.0 != kind);
        proxy.close(kind);
        left_to_other_program(port)
    }

    /// A host without IPv6 has no problem, unless the settings name an IPv6 address.
    fn is_optional(&self, address: SocketAddr, error: &io::Error) -> bool {
        let is_missing = matches!(Errno::from_io_error(error), Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL));
        is_missing && self.settings.address.is_none() && address.is_ipv6()
    }

    fn add(&mut self, proxy: &Proxy, key: (ListenerKind, SocketAddr), socket: TcpListener) -> io::Result<()> {
        self.foreign.add_own(key.1, &socket)?;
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
            // By default this socket would also take the IPv4 port, which has its own socket.
            socket.set_only_v6(true)?;
        }
        // Without this option, closed connections in the state TIME_WAIT would block the port after a restart.
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(socket.into())
    }
}

fn left_to_other_program(port: u16) -> String {
    format!(
        "port {port} belongs to another program, so its route stays closed: change `listen` of the route, or stop that program \
         and run `ring ingress configure --takeover-ports {port}`"
    )
}

fn problem(kind: ListenerKind, port: u16, error: &io::Error) -> String {
    let field = match kind {
        ListenerKind::Http => "server.ingress.http_port",
        ListenerKind::Https => "server.ingress.https_port",
        ListenerKind::Tcp(_) => "`listen` of the route",
    };
    match error.kind() {
        ErrorKind::AddrInUse => {
            let step = format!("stop the program that `ss -ltnp sport = :{port}` shows, or change {field}");
            format!("port {port} is in use, and the ingress takes it as soon as it is free: {step}")
        }
        ErrorKind::PermissionDenied => {
            format!("port {port} is not permitted: start the agent as root, or set {field} above 1023")
        }
        ErrorKind::AddrNotAvailable => "this host does not have the address in server.ingress.address: change it".to_owned(),
        _ => format!("cannot listen on port {port}: {error}; check {field}"),
    }
}
