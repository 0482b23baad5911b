//! The row that says in which format the other rows are stored.

use ring_types::DataFormat;

/// Each initialised state has this row with [`DataFormat::CURRENT`], and no rule reads it. A program reads it before all other
/// rows, to migrate older data and to refuse newer data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatRow {
    pub format: DataFormat,
}
