//! The requests to the projects in `projects/`, and their answers. `NAME.changed` has the files of the second version.
//!
//! Each secret value starts with [`SECRET`].

use Request::{Exec, Get};

pub(super) const SECRET: &str = "hush-";

#[derive(Debug, Clone, Copy)]
pub(super) enum Request {
    /// A service, its published port, and a path.
    Get(&'static str, u16, &'static str),
    /// A service, and a script for its container.
    Exec(&'static str, &'static str),
}

pub(super) struct Project {
    pub(super) name: &'static str,
    /// The files for `ring`. Compose gets them only with `-f`, because it finds a standard name itself.
    pub(super) files: &'static str,
    /// The script that the user runs before each deployment.
    pub(super) prepare: &'static str,
    /// The files that the second version lacks.
    pub(super) removed: &'static [&'static str],
    /// The services that keep running.
    pub(super) services: &'static [&'static str],
    /// Requests that store data after the first start, with their answers.
    pub(super) writes: &'static [(Request, &'static str)],
    /// Requests with the answers of the first and the second version.
    pub(super) reads: &'static [(Request, [&'static str; 2])],
    /// Requests with their answers after all services have restarted.
    pub(super) after_restarts: &'static [(Request, &'static str)],
}

const PLAIN: Project = Project {
    name: "",
    files: "compose.yaml",
    prepare: "",
    removed: &[],
    services: &[],
    writes: &[],
    reads: &[],
    after_restarts: &[],
};

pub(super) const ORDERS: Request = Get("proxy", 8081, "/orders");

pub(super) const SHOP: Project = Project {
    name: "shop",
    services: &["proxy", "app", "db", "cache"],
    writes: &[(Get("proxy", 8081, "/buy"), "1")],
    reads: &[
        (Get("proxy", 8081, "/version"), ["one community EUR", "two community EUR"]),
        (ORDERS, ["tea", "tea|1"]),
        (Get("proxy", 8081, "/migrations"), ["1", "2"]),
        (Get("proxy", 8081, "/sold"), ["1"; 2]),
        (Exec("db", "echo $POSTGRES_PASSWORD; find $PGDATA -name second-writer"), ["hush-$hop"; 2]),
    ],
    ..PLAIN
};

pub(super) const BLOG: Project = Project {
    name: "blog",
    files: "docker-compose.yml",
    removed: &["site/draft.html"],
    services: &["web", "db"],
    writes: &[
        (Exec("web", "echo nice | tee /site/comment.html /site/modules/cache"), "nice"),
        (Exec("db", "redis-cli -h db append owner blog"), "4"),
    ],
    reads: &[
        (Get("web", 8082, "/"), ["first post", "second post"]),
        (Get("web", 8082, "/comment.html"), ["nice"; 2]),
        (Get("web", 8082, "/modules/cache"), ["nice"; 2]),
        (
            Exec("web", "echo $(ls -A /site | grep -vx .ring-upload)"),
            ["comment.html draft.html index.html modules", "comment.html index.html modules"],
        ),
        (Exec("web", "! touch /theme/new && ! touch /start.sh && /theme/render"), ["rendered in black", "rendered in blue"]),
        (Exec("db", "redis-cli -h db get owner"), ["blog"; 2]),
    ],
    ..PLAIN
};

pub(super) const WIKI: Project = Project {
    name: "wiki",
    services: &["editor", "reader", "db", "sessions"],
    writes: &[
        (Exec("editor", "echo text | tee /pages/home"), "text"),
        (Exec("db", "redis-cli -h db append owner wiki"), "4"),
        (Exec("sessions", "redis-cli set user ann"), "OK"),
    ],
    reads: &[
        (
            Exec("editor", "echo $PASSWORD $URL $LEVEL $PRICE"),
            ["hush-editor #1 http://one.test/edit inline $5", "hush-editor #1 http://two.test/edit inline $5"],
        ),
        (
            Exec("editor", "cat /run/secrets/api_key /run/secrets/session /etc/banner"),
            ["hush-key-one\nhush-tokenwelcome to one.test", "hush-key-two\nhush-tokenwelcome to two.test"],
        ),
        (
            Exec("reader", "! touch /pages/new && echo $PASSWORD ${WIKI_OPTIONAL-unset} ${DOMAIN-unset} $(cat /pages/home)"),
            ["hush-reader unset unset text", "hush-rotated unset unset text"],
        ),
        (
            Exec("sessions", "echo $DOMAIN $(redis-cli get user) $(redis-cli -h db get owner)"),
            ["one.test ann wiki", "two.test ann wiki"],
        ),
    ],
    ..PLAIN
};

pub(super) const QUEUE: Project = Project {
    name: "queue",
    services: &["broker", "warm", "worker"],
    reads: &[
        (
            Exec("worker", "cat started"),
            ["one: nobody:nogroup on packer in /tmp with 0 arguments", "two: nobody:nogroup on packer in /tmp with 0 arguments"],
        ),
        (Exec("worker", "redis-cli -h broker.queue.test lindex seeds 0"), ["warm"; 2]),
        (Exec("warm", "cat /proc/1/comm"), ["docker-init"; 2]),
    ],
    after_restarts: &[
        (Exec("worker", "redis-cli -h broker get signal"), "USR1"),
        (Exec("worker", "redis-cli -h broker llen seeds"), "1"),
    ],
    ..PLAIN
};

pub(super) const FLEET: Project = Project {
    name: "fleet",
    files: "-f base.yaml -f production.yaml",
    prepare: "docker build --quiet --tag fleet-web:dev web",
    services: &["gateway", "web"],
    reads: &[(Get("gateway", 8085, "/"), ["one", "two"]), (Exec("web", "echo $STAGE $REGION"), ["production north"; 2])],
    ..PLAIN
};
