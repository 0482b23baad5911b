//! Walks a backup in order, while background jobs load the data of the next files.

use std::collections::HashMap;
use std::io::{self, Write};
use std::mem::take;

use rustic_core::Id;
use rustic_core::repofile::{BlobType, Node};

use crate::control::Jobs;
use crate::error::{Error, Result, lower};
use crate::index::{self, Index, Location};
use crate::source::descend;

/// In bytes. A job holds its data twice: encrypted and plain.
const JOB_SIZE: usize = 4 << 20;

/// Each `open` has a matching `close`. The calls between them give the content of that node.
pub(crate) trait Sink {
    fn open(&mut self, node: Node) -> Result<()>;
    fn write(&mut self, data: &[u8]) -> Result<()>;
    fn close(&mut self) -> Result<()>;
}

enum Step {
    Open(Box<Node>),
    Write(Id),
    Close,
}

type Loaded = (Vec<Step>, HashMap<Id, Vec<u8>>);

struct Walk<'a> {
    index: &'a Index,
    sink: &'a mut dyn Sink,
    steps: Vec<Step>,
    blobs: Vec<(Id, Location)>,
    memory: usize,
    jobs: Jobs<Loaded>,
}

pub(crate) fn copy(index: &Index, nodes: Vec<Node>, sink: &mut dyn Sink) -> Result<()> {
    let jobs = Jobs::new(&index.store.objects.progress);
    let mut walk = Walk { index, sink, steps: Vec::new(), blobs: Vec::new(), memory: 0, jobs };
    walk.visit(&nodes, 0)?;
    walk.start_job()?;
    while let Some(loaded) = walk.jobs.pop()? {
        walk.deliver(loaded)?;
    }
    Ok(())
}

impl Walk<'_> {
    fn visit(&mut self, nodes: &[Node], depth: usize) -> Result<()> {
        let depth = descend(depth)?;
        for node in nodes {
            self.push(Step::Open(Box::new(node.clone())), size_of::<Node>())?;
            if node.is_dir() {
                self.visit(&self.index.children(node)?, depth)?;
            }
            for id in node.content.iter().flatten().filter(|_| node.is_file()) {
                let location = self.index.locate(BlobType::Data, **id)?;
                self.blobs.push((**id, location));
                self.push(Step::Write(**id), location.memory())?;
            }
            self.push(Step::Close, 0)?;
        }
        Ok(())
    }

    fn push(&mut self, step: Step, memory: usize) -> Result<()> {
        self.steps.push(step);
        self.memory += memory + size_of::<Step>();
        if self.memory >= JOB_SIZE { self.start_job() } else { Ok(()) }
    }

    fn start_job(&mut self) -> Result<()> {
        let (steps, blobs, store) = (take(&mut self.steps), take(&mut self.blobs), self.index.store.clone());
        self.memory = 0;
        self.jobs.push(move || Ok((steps, index::fetch(&store, blobs)?)))?.map_or(Ok(()), |loaded| self.deliver(loaded))
    }

    fn deliver(&mut self, (steps, blobs): Loaded) -> Result<()> {
        let progress = &self.index.store.objects.progress;
        steps.into_iter().try_for_each(|step| match step {
            Step::Open(node) => progress.check().and_then(|()| self.sink.open(*node)),
            Step::Write(id) => self.sink.write(&blobs[&id]).and_then(|()| progress.advance(blobs[&id].len() as u64)),
            Step::Close => self.sink.close(),
        })
    }
}

/// Receives the content of a single file.
pub(crate) struct Output<W>(pub(crate) W);

impl<W: Write> Sink for Output<W> {
    fn open(&mut self, _: Node) -> Result<()> {
        Ok(())
    }

    fn write(&mut self, data: &[u8]) -> Result<()> {
        self.0.write_all(data).map_err(output_error)
    }

    fn close(&mut self) -> Result<()> {
        self.0.flush().map_err(output_error)
    }
}

fn output_error(error: io::Error) -> Error {
    Error::new(format!("cannot write the output: {}: check its destination", lower(error)))
}
