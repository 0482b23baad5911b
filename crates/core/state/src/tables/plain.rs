//! The macro that turns the list of plain kinds into code. `tables.rs` describes the form of an entry.

macro_rules! plain {
    ($(
        $(#[$doc:meta])*
        $kind:ident($id:ty) $(, in_use($check:ident))? {
            $($(#[$field_doc:meta])* $field:ident: $type:ty;)+
        }
    )+) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Debug, PartialEq, Eq)]
            pub struct $kind {
                pub id: $id,
                pub namespace: Name,
                pub name: Name,
                $($(#[$field_doc])* pub $field: $type,)+
                pub created_at: Timestamp,
                pub updated_at: Timestamp,
                /// Index of the log entry that last changed the object.
                pub version: Revision,
            }

            impl $kind {
                /// The object for [`crate::PlainCommand::Put`]. The state machine sets its times and its version.
                #[allow(clippy::too_many_arguments)] // The kind decides their number.
                pub fn draft(id: $id, namespace: Name, name: Name, $($field: $type),+) -> PlainObject {
                    let (created_at, updated_at, version) = (Timestamp(0), Timestamp(0), Revision(0));
                    PlainObject::$kind(Arc::new(Self { id, namespace, name, $($field,)+ created_at, updated_at, version }))
                }
            }
        )+

        /// An object of any plain kind.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum PlainObject {
            $($kind(Arc<$kind>),)+
        }

        /// Identifies an object of any plain kind.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum PlainId {
            $($kind($id),)+
        }

        impl Table {
            /// The tables that [`crate::PlainCommand`] can change.
            pub const PLAIN: &[Self] = &[$(Self::$kind),+];
        }

        impl PlainObject {
            pub(crate) fn id(&self) -> PlainId {
                match self {
                    $(Self::$kind(object) => PlainId::$kind(object.id),)+
                }
            }

            pub(crate) fn names(&self) -> (&Name, &Name) {
                match self {
                    $(Self::$kind(object) => object.names(),)+
                }
            }

            pub(crate) fn is_name_taken(&self, state: &State) -> bool {
                match self {
                    $(Self::$kind(object) => $kind::by_name(state, &object.namespace, &object.name).is_some(),)+
                }
            }

            /// Rejects the deletion of an object that another one needs.
            #[allow(unused_variables)] // Kinds without `in_use` ignore the object.
            pub(crate) fn check_unused(&self, state: &State) -> Result<(), RefusalReason> {
                match self {
                    $(Self::$kind(object) => {
                        $(state.$check(object)?;)?
                    })+
                }
                Ok(())
            }

            /// The row to store. None if the stored object of this name has the same contents.
            pub(crate) fn into_changed_row(self, state: &State, at: Timestamp, version: Revision) -> Option<Row> {
                match self {
                    $(Self::$kind(new) => {
                        let current = $kind::by_name(state, &new.namespace, &new.name);
                        if current.is_some_and(|current| $(current.$field == new.$field)&&+) {
                            return None;
                        }
                        let (id, created_at) = current.map_or((new.id, at), |current| (current.id, current.created_at));
                        Some(Row::$kind(Arc::new($kind { id, created_at, updated_at: at, version, ..Arc::unwrap_or_clone(new) })))
                    })+
                }
            }
        }

        impl PlainId {
            pub(crate) fn key(self) -> RowKey {
                match self {
                    $(Self::$kind(id) => RowKey::$kind(id),)+
                }
            }

            pub(crate) fn find(self, state: &State) -> Option<PlainObject> {
                match self {
                    $(Self::$kind(id) => $kind::by_id(state, id).cloned().map(PlainObject::$kind),)+
                }
            }
        }

        impl std::fmt::Display for PlainId {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$kind(id) => std::fmt::Display::fmt(id, f),)+
                }
            }
        }
    };
}

pub(super) use plain;
