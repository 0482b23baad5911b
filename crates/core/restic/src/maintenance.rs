//! Lets rustic create and prune a repository.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use rustic_core::{
    BytesList, ConfigOptions, Credentials, ErrorKind, FileType, Id, KeyOptions, PruneOptions, ReadBackend, Repository,
    RepositoryBackends, RepositoryOptions, RusticError, RusticResult, WriteBackend,
};

use crate::error::{Error, Result, catch_panic, retry_damage};
use crate::key::Unlocked;
use crate::objects::Objects;
use crate::packer::PACK_SIZE;

pub(crate) fn create(store: &Arc<Unlocked>) -> Result<()> {
    let mut options = ConfigOptions::default();
    // By default, the packs of a prune grow with the repository, and its memory with them.
    options.set_datapack_size = PACK_SIZE.to_string().parse().ok();
    options.set_datapack_growfactor = Some(0);
    options.set_treepack_growfactor = Some(0);
    // Packs of well compressed data are small, and a prune should not copy them all.
    options.set_min_packsize_tolerate_percent = Some(5);
    run(store, move |repository, key| repository.init(key, &KeyOptions::default(), &options).map(drop))
}

/// Marks unused packs, and deletes those that were marked 23 hours ago. The delay protects other readers and writers.
pub(crate) fn prune(store: &Arc<Unlocked>) -> Result<()> {
    // rustic verifies the parts of packs itself, and does not read them again.
    retry_damage(|| {
        run(store, |repository, key| {
            let (repository, options) = (repository.open(key)?, PruneOptions::default());
            repository.prune(&options, repository.prune_plan(&options)?)
        })
    })
}

fn run(
    store: &Arc<Unlocked>,
    work: impl FnOnce(Repository<()>, &Credentials) -> RusticResult<()> + Send + 'static,
) -> Result<()> {
    let backend = Arc::new(Backend { store: store.clone(), failure: OnceLock::new() });
    store.objects.progress.detach(move || {
        // In the global pool, a panic aborts the process, and a slow target delays all other repositories.
        let shared = backend.clone();
        let on_panic = move |_| drop(shared.failure.set(Error::internal("a backup thread panicked")));
        let pool = rayon::ThreadPoolBuilder::new().num_threads(3).panic_handler(on_panic).build().map_err(Error::internal)?;
        let (options, backends) = (RepositoryOptions::default().no_cache(true), RepositoryBackends::new(backend.clone(), None));
        let key = Credentials::Masterkey(backend.store.master.clone());
        let result = pool.install(|| work(Repository::new(&options, &backends)?, &key));
        backend.failure.get().cloned().map_or(Ok(()), Err)?;
        result.map_err(|error| {
            let text = error.display_log().to_lowercase();
            let cause = text.trim_start_matches("error: ").split(" (kind:").next().unwrap_or_default();
            Error::damaged(format!("its maintenance failed ({cause})"))
        })
    })
}

struct Backend {
    store: Arc<Unlocked>,
    /// The first error stops all further requests, so that rustic cannot delete a file after it has ignored an error.
    failure: OnceLock<Error>,
}

impl Backend {
    fn call<T>(&self, work: impl FnOnce(&Objects) -> Result<T>) -> RusticResult<T> {
        let result = self.failure.get().cloned().map_or_else(|| catch_panic(|| work(&self.store.objects)), Err);
        result.map_err(|error| RusticError::new(ErrorKind::Backend, self.failure.get_or_init(|| error).to_string()))
    }
}

impl ReadBackend for Backend {
    fn location(&self) -> String {
        "target".into()
    }

    fn list_with_size(&self, kind: FileType) -> RusticResult<Vec<(Id, u32)>> {
        Ok(self.call(|objects| objects.list(kind))?.into_iter().map(|(id, size)| (id, size as u32)).collect())
    }

    fn read_full(&self, kind: FileType, id: &Id) -> RusticResult<Bytes> {
        self.call(|objects| objects.read(kind, id, None))
    }

    fn read_partial(&self, kind: FileType, id: &Id, is_tree: bool, offset: u32, length: u32) -> RusticResult<Bytes> {
        let range = u64::from(offset)..u64::from(offset) + u64::from(length);
        self.call(|objects| if is_tree { objects.read_tree(id, range) } else { objects.read(kind, id, Some(range)) })
    }

    fn warmup_path(&self, kind: FileType, id: &Id) -> String {
        self.store.objects.path(kind, id)
    }
}

impl WriteBackend for Backend {
    fn write_bytes(&self, kind: FileType, id: &Id, _: bool, content: BytesList) -> RusticResult<()> {
        let data = content.into_vec().concat();
        self.call(|objects| objects.storage.put(&objects.path(kind, id), data.into()))
    }

    fn remove(&self, kind: FileType, id: &Id, _: bool) -> RusticResult<()> {
        self.call(|objects| objects.delete(kind, id))
    }
}
