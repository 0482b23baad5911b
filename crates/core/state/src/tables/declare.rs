//! The macros that turn the list of stored kinds into code. `tables.rs` describes the form of a row.

macro_rules! tables {
    (
        rows {$(
            $number:literal $table:ident $(($($part:ident: $part_type:ty $(= $compute:path)?),+))? => $row:ty,
            $field:ident: $storage:tt $(, indexes($index:ident, $unindex:ident))?;
        )*}
        derived { $($derived:ident: $derived_type:ty,)* }
    ) => {
        /// A stored kind of objects. The numbers are part of the stored format.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum Table {
            $($table = $number,)*
        }

        /// Identifies a row. Keys sort by table first.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum RowKey {
            $($table $(($($part_type),+))?,)*
        }

        /// An object in the form in which it is written to disk and to snapshots.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Row {
            $($table($row),)*
        }

        /// The tables of a state. A change copies this struct if it is shared, and from each table only the affected parts.
        #[derive(Clone, Debug, Default)]
        #[allow(unused_parens)] // A key is a tuple of its parts, so a single part is in parentheses.
        pub struct Tables {
            $(pub(crate) $field: storage_type!($storage, ($($($part_type),+)?), $row),)*
            $(pub(crate) $derived: $derived_type,)*
        }

        $(named_object!($storage, $table, $field, ($($($part_type),+)?));)*

        impl Table {
            /// All tables by number.
            pub const ALL: [Self; [$($number),*].len()] = [$(Self::$table),*];
        }

        impl RowKey {
            /// The table of this key.
            pub const fn table(&self) -> Table {
                match self {
                    $(Self::$table { .. } => Table::$table,)*
                }
            }

            /// Passes the parts of the key to `writer`, the most significant one first.
            pub fn write<W>(&self, writer: &mut W)
            where
                $($($(W: RowWriter<$part_type>,)+)?)*
            {
                match self {
                    $(Self::$table $(($($part),+))? => {
                        $($(<W as RowWriter<$part_type>>::write(writer, $part);)+)?
                    })*
                }
            }
        }

        impl Row {
            /// The key of this row.
            #[allow(unused_variables)] // Tables without a key ignore the object.
            pub fn key(&self) -> RowKey {
                match self {
                    $(Self::$table(object) => RowKey::$table $(($(key_part!(object, $part $(, $compute)?)),+))?,)*
                }
            }

            /// Passes the object to `writer`. The call compiles only if `writer` accepts the objects of all tables.
            pub fn write<W>(&self, writer: &mut W)
            where
                $(W: RowWriter<$row>,)*
            {
                match self {
                    $(Self::$table(object) => <W as RowWriter<$row>>::write(writer, object),)*
                }
            }

            /// Takes an object of `table` from `reader`.
            pub fn read<R, E>(table: Table, reader: &mut R) -> Result<Self, E>
            where
                $(R: RowReader<$row, E>,)*
            {
                match table {
                    $(Table::$table => <R as RowReader<$row, E>>::read(reader).map(Self::$table),)*
                }
            }
        }

        impl State {
            /// All rows by table and key. Snapshots and the state digest use this order.
            pub fn rows(&self) -> impl Iterator<Item = Row> + '_ {
                std::iter::empty()$(.chain(Storage::rows(&self.$field).map(Row::$table)))*
            }

            /// Passes the old and the new row of each key that differs, and of each table with one row. It skips the parts that
            /// both states share.
            pub fn visit_changes(&self, earlier: &Self, visit: &mut dyn FnMut(Option<Row>, Option<Row>)) {
                $(for [old, new] in Storage::changes(&self.$field, &earlier.$field) {
                    visit(old.map(Row::$table), new.map(Row::$table));
                })*
            }

            /// The current row of a key.
            pub fn row(&self, key: &RowKey) -> Option<Row> {
                match key {
                    $(RowKey::$table $(($($part),+))? => {
                        Storage::row(&self.$field, &($($(Clone::clone($part)),+)?)).map(Row::$table)
                    })*
                }
            }

            /// Writes a row and updates its indexes. Returns whether the key existed.
            pub(crate) fn put(&mut self, row: Row) -> bool {
                match row {
                    $(Row::$table(new) => {
                        $($(let $part: $part_type = key_part!(new, $part $(, $compute)?);)+)?
                        let old = Storage::put(&mut self.$field, &($($($part),+)?), Clone::clone(&new));
                        $(self.$index(old.as_deref(), &new);)?
                        old.is_some()
                    })*
                }
            }

            /// Deletes a row and updates its indexes.
            #[allow(unused_variables)] // Tables without indexes ignore the old row.
            pub(crate) fn delete(&mut self, key: &RowKey) {
                match key {
                    $(RowKey::$table $(($($part),+))? => {
                        let old = Storage::delete(&mut self.$field, &($($(Clone::clone($part)),+)?));
                        $(if let Some(old) = old {
                            self.$unindex(&old);
                        })?
                    })*
                }
            }

            /// The number of objects that each `Named` table has in a namespace. It is 0 for the other tables.
            pub(crate) fn named_counts(&self, namespace: &Name) -> [(Table, usize); Table::ALL.len()] {
                [$((Table::$table, Storage::count_in(&self.$field, namespace))),*]
            }
        }
    };
}

macro_rules! storage_type {
    (Single, $key:ty, $row:ty) => { Option<$row> };
    (Map, $key:ty, $row:ty) => { OrdMap<$key, $row> };
    (Named, $key:ty, $row:ty) => { Named<$key, $row> };
    ([$other:ty], $key:ty, $row:ty) => { $other };
}

/// The object of a `Named` table has the name of the table, and the fields `namespace` and `name`.
macro_rules! named_object {
    (Named, $object:ident, $field:ident, ($id:ty)) => {
        impl NamedObject for $object {
            type Id = $id;

            fn all(state: &State) -> impl Iterator<Item = &Arc<Self>> {
                state.$field.values()
            }

            fn by_id(state: &State, id: $id) -> Option<&Arc<Self>> {
                state.$field.get(&id)
            }

            fn by_name<'a>(state: &'a State, namespace: &Name, name: &Name) -> Option<&'a Arc<Self>> {
                state.$field.named(namespace, name)
            }

            fn names(&self) -> (&Name, &Name) {
                (&self.namespace, &self.name)
            }
        }
    };
    ($other:tt, $object:ident, $field:ident, $key:tt) => {};
}

macro_rules! key_part {
    ($object:ident, $field:ident) => {
        Clone::clone(&$object.$field)
    };
    ($object:ident, $field:ident, $compute:path) => {
        // The function returns the plain value, also for a boxed part.
        $compute(&$object).into()
    };
}

pub(super) use {key_part, named_object, storage_type, tables};
