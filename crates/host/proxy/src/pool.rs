//! The connections of one thread to instances.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::balance::Upstream;
use crate::limits::{MAX_POOLED, POOL_IDLE};
use crate::link::{Http1, Http2, Link};

#[derive(Default)]
pub(crate) struct Pool(RefCell<BTreeMap<u64, Links>>);

struct Links {
    upstream: Arc<Upstream>,
    /// The newest one is last.
    idle: Vec<(Instant, Box<Http1>)>,
    shared: Vec<Rc<Http2>>,
}

impl Pool {
    fn links(&self, upstream: &Arc<Upstream>) -> RefMut<'_, Links> {
        let empty = || Links { upstream: upstream.clone(), idle: Vec::new(), shared: Vec::new() };
        RefMut::map(self.0.borrow_mut(), |all| all.entry(upstream.id).or_insert_with(empty))
    }

    /// `max_idle` applies only to HTTP/1, whose servers close connections without notice.
    pub(crate) fn take(&self, upstream: &Arc<Upstream>, max_idle: Option<Duration>) -> Option<Link> {
        let mut links = self.links(upstream);
        while let Some((_, mut link)) = links.idle.pop_if(|(since, _)| max_idle.is_none_or(|limit| since.elapsed() < limit)) {
            if link.is_usable() {
                return Some(Link::Http1(link));
            }
        }
        // A new connection replaces an old one. A server with one thread would otherwise wait for the old one.
        links.idle.pop();
        let link = links.shared.iter().find(|link| link.is_usable() && link.has_room())?;
        link.used.set(Instant::now());
        Some(Link::Http2(link.clone()))
    }

    pub(crate) fn put(&self, upstream: &Arc<Upstream>, mut link: Box<Http1>) {
        if link.reusable && !upstream.is_removed() && link.is_idle() {
            let mut links = self.links(upstream);
            if links.idle.len() < MAX_POOLED {
                links.idle.push((Instant::now(), link));
            }
        }
    }

    pub(crate) fn share(&self, upstream: &Arc<Upstream>, link: Rc<Http2>) {
        self.links(upstream).shared.push(link);
    }

    /// Drops old and closed connections, and those of removed instances. Requests in progress continue.
    pub(crate) fn sweep(&self) {
        let now = Instant::now();
        self.0.borrow_mut().retain(|_, links| {
            links.idle.retain_mut(|(since, link)| now - *since < POOL_IDLE && link.is_usable());
            links.shared.retain(|link| now - link.used.get() < POOL_IDLE && link.is_usable());
            !links.upstream.is_removed() && links.idle.len() + links.shared.len() > 0
        });
    }
}
