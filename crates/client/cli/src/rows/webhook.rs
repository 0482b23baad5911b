//! Table rows of webhooks and deliveries.

use ring_api::model::{Delivery, Webhook};

use crate::output::{Cell, Row};
use crate::resolve::named;

impl Row for Webhook {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Created", false),
        ("Url", false),
        ("Format", false),
        ("Namespaces", false),
        ("Events", false),
        ("Delivered", false),
        ("Pending", false),
        ("Dead", false),
        ("Dropped", false),
        ("Last delivered", true),
        ("Created by", true),
    ];
    const OMIT_EMPTY: &'static [&'static str] = &["Format", "Namespaces"];

    fn cells(&self) -> Vec<Cell> {
        let webhook = self;
        vec![
            Cell::id(webhook.id),
            Cell::time(webhook.created_at),
            Cell::keep_start(webhook.url.as_str()),
            self.format.as_deref().unwrap_or_default().into(),
            Cell::keep_start(self.namespaces.join(",")),
            Cell::keep_start(webhook.events.join(",")),
            webhook.delivered.to_string().into(),
            webhook.pending.to_string().into(),
            webhook.dead.to_string().into(),
            webhook.dropped.to_string().into(),
            Cell::time(webhook.delivered_at),
            webhook.created_by.as_str().into(),
        ]
    }
}

named!(Webhook as "webhook" by url);

impl Row for Delivery {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("At", false),
        ("Event", false),
        ("Object", false),
        ("State", false),
        ("Attempts", false),
        ("Next", false),
        ("Error", false),
        ("Last attempt", true),
        ("Number", true),
    ];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::id(self.id),
            Cell::time(self.at),
            self.kind.as_str().into(),
            self.object.full_name().into(),
            Cell::status(self.state.as_str()),
            self.attempts.to_string().into(),
            Cell::time(self.next_at),
            Cell::keep_start(self.error.as_str()),
            Cell::time(self.failed_at),
            self.number.to_string().into(),
        ]
    }
}

named!(Delivery as "delivery" by id);
