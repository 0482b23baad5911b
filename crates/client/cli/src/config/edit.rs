//! Changes to `config.toml` that preserve its comments and all other content.

use std::path::Path;

use ring_config::ContextSection;
use toml_edit::{DocumentMut, Item, Table, TableLike, Value, value};

use super::files::{lock_folder_of, rewrite};
use crate::error::CliError;

/// Selects the current context.
pub(crate) fn use_context(path: &Path, name: &str) -> Result<(), CliError> {
    let (_lock, mut file) = (lock_folder_of(path)?, read(path)?);
    if let Some(contexts) = file.get_mut("contexts").and_then(Item::as_table_like_mut) {
        for (key, section) in contexts.iter_mut() {
            if let Some(section) = section.as_table_like_mut() {
                set(section, "current", key.get() == name);
            }
        }
    }
    rewrite(path, &file.to_string(), None)
}

/// Writes the control nodes and the trusted authority of a context. The first context of a file becomes the current one.
pub(crate) fn put_context(path: &Path, name: &str, section: &ContextSection) -> Result<(), CliError> {
    let (_lock, mut file) = (lock_folder_of(path)?, read(path)?);
    let broken = || not_a_table(path, name);
    let context = context_table(&mut file, name).ok_or_else(broken)?;
    set(context, "host", &section.host);
    let api = context.entry("api").or_insert_with(|| {
        let mut table = Table::new();
        table.set_dotted(true);
        Item::Table(table)
    });
    let api = api.as_table_like_mut().ok_or_else(broken)?;
    set(api, "scheme", &section.api.scheme);
    set(api, "port", i64::from(section.api.port));
    let file_name = section.api.ca_file.as_ref().map(|file| file.display().to_string());
    for (key, text) in [("ca_fingerprint", section.api.ca_fingerprint.clone()), ("ca_file", file_name)] {
        match text {
            Some(text) => set(api, key, text),
            None => drop(api.remove(key)),
        }
    }
    rewrite(path, &file.to_string(), None)
}

/// Writes the namespace of a context.
pub(crate) fn set_namespace(path: &Path, name: &str, namespace: &str) -> Result<(), CliError> {
    let (_lock, mut file) = (lock_folder_of(path)?, read(path)?);
    set(context_table(&mut file, name).ok_or_else(|| not_a_table(path, name))?, "namespace", namespace);
    rewrite(path, &file.to_string(), None)
}

/// Keeps the comments above the key and after its value.
fn set(table: &mut dyn TableLike, key: &str, new: impl Into<Value>) {
    let mut new = new.into();
    let Some(old) = table.get_mut(key).and_then(Item::as_value_mut) else { return drop(table.insert(key, Item::Value(new))) };
    new.decor_mut().clone_from(old.decor());
    *old = new;
}

/// Finds or creates a context. `None` if the file has another value in its place.
fn context_table<'a>(file: &'a mut DocumentMut, name: &str) -> Option<&'a mut dyn TableLike> {
    let contexts = file.entry("contexts").or_insert_with(|| {
        let mut table = Table::new();
        table.set_implicit(true);
        Item::Table(table)
    });
    let contexts = contexts.as_table_like_mut()?;
    let first = contexts.is_empty();
    let context = contexts.entry(name).or_insert_with(|| Item::Table(Table::new())).as_table_like_mut()?;
    if first {
        context.insert("current", value(true));
    }
    Some(context)
}

fn not_a_table(path: &Path, name: &str) -> CliError {
    CliError::Config { path: path.to_owned(), message: format!("contexts.{name} is not a table") }
}

fn read(path: &Path) -> Result<DocumentMut, CliError> {
    let text = match std::fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
        Err(source) => return Err(CliError::Read { path: path.to_owned(), source }),
    };
    text.parse().map_err(|error: toml_edit::TomlError| CliError::Config { path: path.to_owned(), message: error.to_string() })
}

#[cfg(test)]
mod tests {
    use ring_config::{ApiSection, ConfigFile};

    use super::*;

    fn section(host: &str, pin: Option<&str>) -> ContextSection {
        let api = ApiSection { scheme: "https".into(), port: 3030, ca_fingerprint: pin.map(str::to_owned), ca_file: None };
        ContextSection::at(host.into(), api)
    }

    #[test]
    fn a_changed_key_keeps_its_comments() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.toml");
        let text = |current: bool, namespace: &str| {
            format!("[contexts.a]\n# above\ncurrent = {current} # why\nnamespace = \"{namespace}\" # ns\n")
        };
        std::fs::write(&path, text(false, "x")).unwrap();
        use_context(&path, "a").unwrap();
        set_namespace(&path, "a", "y").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text(true, "y"));
    }

    #[test]
    fn parallel_changes_lose_no_context() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.toml");
        let add =
            |writer| (0..10).for_each(|number| put_context(&path, &format!("{writer}{number}"), &section("h", None)).unwrap());
        std::thread::scope(|scope| drop(["a", "b", "c", "d"].map(|writer| scope.spawn(move || add(writer)))));
        assert_eq!(ConfigFile::load(&path).unwrap().contexts.len(), 40);
    }

    #[test]
    fn a_context_is_written_and_the_rest_of_the_file_stays() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/config.toml");
        put_context(&path, "default", &section("10.0.0.1", Some("ab"))).unwrap();
        let read = ConfigFile::load(&path).unwrap();
        let (name, found) = read.context(None).unwrap();
        assert_eq!((name, found.current, found.host.as_str()), ("default", true, "10.0.0.1"));
        assert_eq!(found.api.ca_fingerprint.as_deref(), Some("ab"));
        let text = format!("# mine\n{}\n[server.runtime.docker]\nenabled = true\n", std::fs::read_to_string(&path).unwrap());
        std::fs::write(&path, text).unwrap();
        put_context(&path, "default", &section("10.0.0.2", None)).unwrap();
        put_context(&path, "other", &section("10.0.0.3", None)).unwrap();
        let read = ConfigFile::load(&path).unwrap();
        let found = &read.contexts["default"];
        assert_eq!((found.host.as_str(), &found.api.ca_fingerprint, found.current), ("10.0.0.2", &None, true));
        assert_eq!((read.contexts["other"].current, read.server.runtime.docker.enabled), (false, Some(true)));
        assert!(std::fs::read_to_string(&path).unwrap().starts_with("# mine\n"));
        use_context(&path, "other").unwrap();
        assert_eq!(ConfigFile::load(&path).unwrap().context(None).unwrap().0, "other");
    }
}
