//! The directory of the background node.

use std::fs::File;
use std::path::PathBuf;

use crate::context::Context;
use crate::error::CliError;

/// The files of the node.
#[derive(Clone, Debug)]
pub(super) struct Files(pub(super) PathBuf);

impl Files {
    /// The node has its own directory, so that it never affects another node of this user.
    pub(super) fn of(context: &Context) -> Self {
        Self(context.paths.data_dir.join("dev"))
    }

    /// Configuration of the node. The file is optional.
    pub(super) fn config(&self) -> PathBuf {
        self.0.join("config.toml")
    }

    /// Stores the socket of Docker for a new node without a configuration.
    pub(super) fn prepare_config(&self, docker_host: Option<String>) -> Result<(), CliError> {
        let Some(host) = docker_host.filter(|_| !self.process().exists() && !self.config().exists()) else { return Ok(()) };
        let text = format!("[server.runtime.docker]\nhost = {}\n", toml::Value::String(host));
        crate::config::rewrite(&self.config(), &text, None)
    }

    pub(super) fn log(&self) -> PathBuf {
        self.0.join("node.log")
    }

    pub(super) fn process(&self) -> PathBuf {
        self.0.join("process.json")
    }

    /// Password of `admin` from the first start.
    pub(super) fn password(&self) -> PathBuf {
        self.0.join("admin-password")
    }

    /// Creates the directory, and waits while another `ring dev` starts or stops the node. The lock ends with the returned file.
    pub(super) fn lock(&mut self) -> Result<File, CliError> {
        let path = self.0.join("lock");
        let failed = |source| CliError::Write { path: path.clone(), source };
        std::fs::create_dir_all(&self.0).map_err(failed)?;
        let file = File::create(&path).map_err(failed)?;
        file.lock().map_err(failed)?;
        // The node has another working directory.
        self.0 = self.0.canonicalize().map_err(failed)?;
        Ok(file)
    }
}
