//! Writes the files of a guide, runs its commands, and compares the output that it shows.

use std::fs;
use std::path::{Path, PathBuf};

use ring_testkit::workstation::Workstation;

pub(super) fn guides() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/guides")
}

/// Types the commands of the guides, with the names of the lab in place of the examples.
pub(super) struct Reader<'a> {
    laptop: &'a Workstation,
    replacements: Vec<(String, String)>,
    pub(super) followed: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(laptop: &'a Workstation) -> Self {
        let mut reader = Self { laptop, replacements: Vec::new(), followed: 0 };
        // Without a terminal, these commands cannot ask.
        for command in ["host add", "host remove", "host upgrade", "host reboot", "node lost"] {
            reader.replace(&format!("$ ring {command}"), &format!("$ ring {command} --yes"));
        }
        for number in 1..=4 {
            for before in [" ", "@", "/"] {
                reader.replace(&format!("{before}h{number}"), &format!("{before}s{number}"));
            }
        }
        reader
    }

    pub(super) fn replace(&mut self, example: &str, real: &str) {
        self.replacements.push((example.to_owned(), real.to_owned()));
    }

    pub(super) fn follow(&mut self, folder: &str, names: &[&str]) {
        for name in names {
            self.follow_text(folder, &self.page(name));
            self.followed += 1;
        }
    }

    pub(super) fn follow_section(&self, folder: &str, name: &str, heading: &str) {
        let page = self.page(name);
        let section = page.split("\n## ").find(|section| section.lines().next() == Some(heading));
        self.follow_text(folder, section.unwrap_or_else(|| panic!("the guide {name} lacks the section '{heading}'")));
    }

    fn page(&self, name: &str) -> String {
        let page = fs::read_to_string(guides().join(format!("{name}.md"))).unwrap();
        self.replacements.iter().fold(page, |page, (example, real)| page.replace(example, real))
    }

    fn follow_text(&self, folder: &str, text: &str) {
        let folder = self.laptop.folder(folder).unwrap();
        for block in text.split("```").skip(1).step_by(2) {
            match block.split_once('\n').unwrap() {
                ("console", _) => block.trim_end().split("\n$ ").skip(1).for_each(|step| self.run(&folder, step)),
                (_, text) => write_file(&folder, text),
            }
        }
    }

    /// A step is a command, and optionally its output. A first line `…` stands for any beginning.
    fn run(&self, folder: &Path, step: &str) {
        let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
        let printed = self.laptop.shell(folder, command).unwrap().ok().unwrap();
        let matches = shown.strip_prefix("…\n").map_or(shown.is_empty() || printed == shown, |end| printed.ends_with(end));
        assert!(matches, "`{command}` printed {printed:?}, but the guide shows {shown:?}");
    }
}

impl Drop for Reader<'_> {
    /// The node of `ring dev` and its processes would outlive a failed test.
    fn drop(&mut self) {
        if std::thread::panicking() {
            for line in ["-c dev namespace delete demo --all --yes", "dev stop"] {
                drop(self.laptop.ring.line(line));
            }
        }
    }
}

/// Writes a block whose first line is a comment with the name of a file, or with `Append to` and that name.
fn write_file(folder: &Path, text: &str) {
    let words: Vec<_> = text.lines().next().unwrap_or_default().split(' ').collect();
    let (file, before) = match words[..] {
        ["#" | "--", name] => (folder.join(name), String::new()),
        ["#", "Append", "to", name] => (folder.join(name), fs::read_to_string(folder.join(name)).unwrap()),
        _ => return,
    };
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, before + text).unwrap();
}
