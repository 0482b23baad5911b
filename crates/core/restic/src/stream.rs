//! Stores streams as the files of one folder.

use std::io::Read;
use std::sync::mpsc::sync_channel;

use rustic_core::repofile::{Metadata, Node, NodeType};

use crate::control::spawn;
use crate::destination::is_plain_name;
use crate::error::{Error, Result, lower};
use crate::metadata::GO_FOLDER;
use crate::packer::Packer;
use crate::snapshot::{DATA, Draft};

const BLOCK: usize = 256 << 10;

pub(crate) fn store(packer: &mut Packer, draft: &mut Draft, inputs: Vec<(&str, impl Read + Send + 'static)>) -> Result<Node> {
    let mut files = inputs.into_iter().map(|(name, input)| store_file(packer, draft, name, input)).collect::<Result<Vec<_>>>()?;
    // restic demands this order.
    files.sort_by(|a, b| a.name().cmp(&b.name()));
    let folder = Node::new_node(DATA.as_ref(), NodeType::Dir, metadata(draft, GO_FOLDER | 0o755));
    Ok(Node { subtree: Some(packer.add_tree(files)?), ..folder })
}

fn store_file(packer: &mut Packer, draft: &mut Draft, name: &str, mut input: impl Read + Send + 'static) -> Result<Node> {
    if !is_plain_name(name.as_ref()) || name.len() > 255 {
        return Err(Error::new(format!("the file name `{name}` is invalid: use 1 to 255 bytes without a slash")));
    }
    let progress = packer.index.store.objects.progress.clone();
    progress.start(0);
    let (sender, blocks) = sync_channel(4);
    // Another thread reads, so that a silent input cannot delay a cancellation. An empty block marks the end.
    spawn(move || {
        loop {
            let mut block = Vec::with_capacity(BLOCK);
            let result = input.by_ref().take(BLOCK as u64).read_to_end(&mut block);
            let more = matches!(result, Ok(1..));
            let failed = |error| Error::new(format!("cannot read the input: {}: check its source", lower(error)));
            if sender.send(result.map(|_| block).map_err(failed)).is_err() || !more {
                return Ok(());
            }
        }
    })?;
    let mut file = Node::new_node(name.as_ref(), NodeType::File, metadata(draft, 0o644));
    packer.add_content(&mut file, |buffer| {
        let block = progress.wait(&blocks)?;
        buffer.extend_from_slice(&block);
        Ok(block.len())
    })?;
    (draft.files, draft.bytes) = (draft.files + 1, draft.bytes + file.meta.size);
    Ok(file)
}

fn metadata(draft: &Draft, mode: u32) -> Metadata {
    let time = Some(draft.time);
    Metadata { mode: Some(mode), uid: Some(0), gid: Some(0), mtime: time, atime: time, ctime: time, ..Metadata::default() }
}
