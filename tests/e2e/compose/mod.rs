//! Tests Compose projects on three hosts. A workstation with its own engine builds and applies them.

mod checkout;
mod comparison;
mod identity;
mod projects;
mod tutorial;

const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
