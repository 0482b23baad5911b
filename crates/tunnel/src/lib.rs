//! A WireGuard interface.
