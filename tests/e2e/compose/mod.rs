//! Tests Compose projects on three hosts. A workstation with its own engine builds and applies them.

mod applications;
mod checkout;
mod comparison;
mod differences;
mod files;
mod identity;
mod life;
mod projects;
mod separation;
mod stages;

const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
