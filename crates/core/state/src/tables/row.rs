//! Names of rows, and the traits through which another crate encodes them. `tables.rs` lists the kinds of rows.

use crate::Table;
impl Table {
    /// The name of the objects in this table, such as `join_token`.
    pub fn object_name(self) -> String {
        let mut word = String::new();
        for c in format!("{self:?}").chars() {
            if c.is_uppercase() && !word.is_empty() {
                word.push('_');
            }
            word.push(c.to_ascii_lowercase());
        }
        word
    }

    /// The table with this number.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|t| *t as u8 == number)
    }
}

/// Accepts an object from [`crate::Row::write`], or a part of a key from [`crate::RowKey::write`]. One generic implementation covers all
/// tables, so the encoding needs no list of them.
pub trait RowWriter<T> {
    /// Appends the value to the output.
    fn write(&mut self, value: &T);
}

/// Supplies an object to [`crate::Row::read`].
pub trait RowReader<T, E> {
    /// Takes the value from the input.
    fn read(&mut self) -> Result<T, E>;
}
