//! A line of the output of `ring doctor`.

use serde::{Deserialize, Serialize};

use crate::output::{Cell, Row};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum CheckResult {
    Ok,
    /// Something is missing that may not be needed.
    Absent,
    /// It works, but the setting is probably not intended.
    Warning,
    Failed,
}

/// A check with its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Check {
    pub(super) check: String,
    pub(super) result: CheckResult,
    pub(super) detail: String,
}

impl Row for Check {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Check", false), ("Result", false), ("Detail", false)];

    fn cells(&self) -> Vec<Cell> {
        let result = match self.result {
            CheckResult::Ok => Cell::good("ok"),
            CheckResult::Absent => Cell::from("absent"),
            CheckResult::Warning => Cell::from("warning"),
            CheckResult::Failed => Cell::status("failed"),
        };
        vec![self.check.as_str().into(), result, self.detail.as_str().into()]
    }
}

impl Check {
    pub(super) fn ok(check: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { check: check.into(), result: CheckResult::Ok, detail: detail.into() }
    }

    pub(super) fn failed(check: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { check: check.into(), result: CheckResult::Failed, detail: detail.into() }
    }

    pub(super) fn warning(check: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { check: check.into(), result: CheckResult::Warning, detail: detail.into() }
    }

    /// A missing requirement. It is only a failure if the configuration needs it.
    pub(super) fn missing(check: impl Into<String>, required: bool, detail: impl Into<String>) -> Self {
        let result = if required { CheckResult::Failed } else { CheckResult::Absent };
        Self { check: check.into(), result, detail: detail.into() }
    }
}
