//! Names the backup targets that a list or a restore omits, because they can have newer backups.

use futures::future::join_all;
use ring_api::client::Client;
use ring_types::Name;

use crate::output::print_warning;

/// Runs `request`, which searches all targets unless `target` selects one. Its failure names the target itself.
pub(super) async fn warn_of_unread<T, E>(
    client: &Client,
    (namespace, name): (&Name, &Name),
    (target, node): (Option<&str>, Option<&str>),
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let read_each = async {
        // Not every token may list the targets.
        let all = if target.is_none() { client.backup_targets().await.unwrap_or_default() } else { Vec::new() };
        let reads = all.iter().filter(|_| all.len() > 1).map(|one| client.backups(namespace, name, Some(&one.name), node));
        join_all(reads.collect::<Vec<_>>()).await
    };
    let (result, reads) = tokio::join!(request, read_each);
    for error in reads.into_iter().filter_map(Result::err).filter(|_| result.is_ok()) {
        print_warning(&format!("an omitted target can have a newer backup: {error}"));
    }
    result
}
