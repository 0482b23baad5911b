//! The texts of the reference.

/// The fields of one kind of map.
#[derive(Debug)]
pub struct Section {
    /// Title in the reference.
    pub title: &'static str,
    /// Description in the reference.
    pub about: &'static str,
    /// Fields in the order of the reference.
    pub fields: &'static [Field],
}

/// One field.
#[derive(Debug)]
pub struct Field {
    /// Name in the manifest.
    pub name: &'static str,
    /// Valid values.
    pub kind: &'static str,
    /// Default. Empty: the field is required.
    pub default: &'static str,
    /// Description.
    pub about: &'static str,
}

impl Section {
    /// The names of all fields.
    pub fn names(&self) -> Vec<&'static str> {
        self.fields.iter().map(|field| field.name).collect()
    }
}
