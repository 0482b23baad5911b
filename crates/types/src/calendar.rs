//! Evaluates cron expressions in time zones.
