//! Table rows of users, API tokens and trust rules.

use ring_api::model::{Token, TrustCheck, TrustRule, User};

use crate::output::{Cell, Row};
use crate::resolve::named;

impl Row for User {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Id", false), ("Created", false), ("Updated", false), ("Username", false), ("Role", false), ("Namespaces", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::id(self.id),
            Cell::time(self.created_at),
            Cell::time(self.updated_at),
            self.username.as_str().into(),
            self.role.as_str().into(),
            namespaces(&self.namespaces),
        ]
    }
}

named!(User as "user" by username);

impl Row for Token {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Name", false),
        ("User", false),
        ("Scopes", false),
        ("Namespaces", false),
        ("Created", false),
        ("Expires", false),
        ("Last used", false),
    ];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::id(self.id),
            self.name.as_str().into(),
            self.user.as_str().into(),
            Cell::keep_start(self.scopes.join(",")),
            namespaces(&self.namespaces),
            Cell::time(self.created_at),
            self.expires_at.map_or_else(|| "never".to_owned(), crate::time::format_time).into(),
            self.last_used_at.map_or_else(|| "never".to_owned(), crate::time::format_time).into(),
        ]
    }
}

named!(Token as "token" by name);

fn namespaces(names: &[String]) -> Cell {
    if names.is_empty() { "all".into() } else { names.join(",").into() }
}

impl Row for TrustRule {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Name", false),
        ("For", false),
        ("Issuer", false),
        ("Scopes", false),
        ("Namespaces", false),
        ("TTL", false),
        ("Tokens", false),
        ("Audience", true),
        ("Claims", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["Issuer", "TTL"];

    fn cells(&self) -> Vec<Cell> {
        let mut claims: Vec<_> = self.claims.iter().map(|(name, values)| format!("{name}={}", values.join("|"))).collect();
        // A narrow terminal then cuts off the long list of default events.
        claims.sort_by_key(String::len);
        vec![
            self.name.as_str().into(),
            if self.browser { "people" } else { "jobs" }.into(),
            self.issuer.as_str().into(),
            Cell::keep_start(self.scopes.join(",")),
            namespaces(&self.namespaces),
            self.ttl.to_string().into(),
            self.live_tokens.to_string().into(),
            self.audience.as_str().into(),
            Cell::keep_start(claims.join(" ")),
        ]
    }
}

impl Row for TrustCheck {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Name", false), ("Result", false), ("Expected", false), ("Found", false)];

    fn cells(&self) -> Vec<Cell> {
        let result = match (self.passed, self.expected.is_empty()) {
            (true, true) => "ignored".into(),
            (true, false) => Cell::good("ok"),
            (false, _) => Cell::status("failed"),
        };
        vec![
            self.name.as_str().into(),
            result,
            self.expected.as_str().into(),
            self.found.as_deref().unwrap_or("(missing)").into(),
        ]
    }
}
