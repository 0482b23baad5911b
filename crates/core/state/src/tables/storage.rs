//! The containers in which a state keeps the rows of one table.

use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use ring_types::Name;

use crate::{Clock, State};

pub(crate) trait Storage {
    type Key;
    type Row;

    fn row(&self, key: &Self::Key) -> Option<Self::Row>;

    /// All rows by key.
    fn rows(&self) -> impl Iterator<Item = Self::Row>;

    /// Pairs of an old and a new row that cover all differences. The default suits tables with one row.
    fn changes(&self, earlier: &Self) -> impl Iterator<Item = [Option<Self::Row>; 2]> {
        std::iter::once([earlier.rows().next(), self.rows().next()])
    }

    /// Returns the replaced row.
    fn put(&mut self, key: &Self::Key, row: Self::Row) -> Option<Self::Row>;

    /// Returns the deleted row.
    fn delete(&mut self, key: &Self::Key) -> Option<Self::Row>;

    /// The number of rows that prevent the deletion of a namespace.
    fn count_in(&self, _namespace: &Name) -> usize {
        0
    }
}

impl<R: Clone> Storage for Option<R> {
    type Key = ();
    type Row = R;

    fn row(&self, (): &()) -> Option<R> {
        self.clone()
    }

    fn rows(&self) -> impl Iterator<Item = R> {
        self.iter().cloned()
    }

    fn put(&mut self, (): &(), row: R) -> Option<R> {
        self.replace(row)
    }

    fn delete(&mut self, (): &()) -> Option<R> {
        self.take()
    }
}

impl<K: Ord + Clone, R: Clone + PartialEq> Storage for OrdMap<K, R> {
    type Key = K;
    type Row = R;

    fn row(&self, key: &K) -> Option<R> {
        self.get(key).cloned()
    }

    fn rows(&self) -> impl Iterator<Item = R> {
        self.values().cloned()
    }

    fn changes(&self, earlier: &Self) -> impl Iterator<Item = [Option<R>; 2]> {
        earlier.diff(self).map(|change| match change {
            DiffItem::Add(_, new) => [None, Some(new.clone())],
            DiffItem::Update { old: (_, old), new: (_, new) } => [Some(old.clone()), Some(new.clone())],
            DiffItem::Remove(_, old) => [Some(old.clone()), None],
        })
    }

    fn put(&mut self, key: &K, row: R) -> Option<R> {
        self.insert(key.clone(), row)
    }

    fn delete(&mut self, key: &K) -> Option<R> {
        self.remove(key)
    }
}

/// An object with a unique name in its namespace. The row of a `Named` table implements the trait.
pub trait NamedObject: 'static {
    type Id;

    /// All objects of the kind by id.
    fn all(state: &State) -> impl Iterator<Item = &Arc<Self>>;

    fn by_id(state: &State, id: Self::Id) -> Option<&Arc<Self>>;

    fn by_name<'a>(state: &'a State, namespace: &Name, name: &Name) -> Option<&'a Arc<Self>>;

    /// Namespace and name. They never change, so the index does not look for an earlier name.
    fn names(&self) -> (&Name, &Name);
}

fn index_key(object: &impl NamedObject) -> (Name, Name) {
    let (namespace, name) = object.names();
    (namespace.clone(), name.clone())
}

/// Rows by id, with an index by namespace and name. It dereferences to the rows, but only for reading, so that the index stays
/// complete.
#[derive(Clone, Debug)]
pub(crate) struct Named<K: Ord + Clone, R: Clone> {
    by_id: OrdMap<K, R>,
    ids: OrdMap<(Name, Name), K>,
}

impl<K: Ord + Clone, R: Clone> Named<K, R> {
    pub(crate) fn named(&self, namespace: &Name, name: &Name) -> Option<&R> {
        self.by_id.get(self.ids.get(&(namespace.clone(), name.clone()))?)
    }

    /// The rows of a namespace by name.
    pub(crate) fn in_namespace<'a>(&'a self, namespace: &Name) -> impl Iterator<Item = &'a R> + use<'a, K, R> {
        let requested = namespace.clone();
        let entries = self.ids.range((namespace.clone(), Name::least())..);
        entries.take_while(move |((namespace, _), _)| *namespace == requested).filter_map(|(_, id)| self.by_id.get(id))
    }
}

impl<K: Ord + Clone, R: Clone> Default for Named<K, R> {
    fn default() -> Self {
        Self { by_id: OrdMap::new(), ids: OrdMap::new() }
    }
}

impl<K: Ord + Clone, R: Clone> Deref for Named<K, R> {
    type Target = OrdMap<K, R>;

    fn deref(&self) -> &Self::Target {
        &self.by_id
    }
}

impl<K: Ord + Clone, T: NamedObject + PartialEq> Storage for Named<K, Arc<T>> {
    type Key = K;
    type Row = Arc<T>;

    fn row(&self, key: &K) -> Option<Arc<T>> {
        self.by_id.row(key)
    }

    fn rows(&self) -> impl Iterator<Item = Arc<T>> {
        self.by_id.rows()
    }

    fn changes(&self, earlier: &Self) -> impl Iterator<Item = [Option<Arc<T>>; 2]> {
        self.by_id.changes(&earlier.by_id)
    }

    fn put(&mut self, key: &K, row: Arc<T>) -> Option<Arc<T>> {
        let name = index_key(&*row);
        // An insert copies a path of the index, even if the entry exists.
        if self.ids.get(&name) != Some(key) {
            self.ids.insert(name, key.clone());
        }
        self.by_id.put(key, row)
    }

    fn delete(&mut self, key: &K) -> Option<Arc<T>> {
        let old = self.by_id.delete(key)?;
        self.ids.remove(&index_key(&*old));
        Some(old)
    }

    fn count_in(&self, namespace: &Name) -> usize {
        self.in_namespace(namespace).count()
    }
}

/// Each state has this row, also an empty one.
impl Storage for Clock {
    type Key = ();
    type Row = Self;

    fn row(&self, (): &()) -> Option<Self> {
        Some(*self)
    }

    fn rows(&self) -> impl Iterator<Item = Self> {
        std::iter::once(*self)
    }

    fn put(&mut self, (): &(), row: Self) -> Option<Self> {
        *self = row;
        // The default clock of a new state must not count as a duplicate of the stored one.
        None
    }

    fn delete(&mut self, (): &()) -> Option<Self> {
        Some(std::mem::take(self))
    }
}
