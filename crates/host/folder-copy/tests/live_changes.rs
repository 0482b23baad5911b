//! Changes the folder in the middle of a read.

use std::io::Write;

use ring_folder_copy::export;

use crate::common::{Folder, Move, assert_fails};

/// `big` is larger than the output buffer, so the first write happens while it is read.
const FILES: &str = "echo a > a; seq 200000 > big; mkdir folder; echo b > folder/file; echo c > last";

struct Interrupting<'a>(&'a Folder, Option<&'a str>, &'a mut Vec<u8>);

impl Write for Interrupting<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if let Some(script) = self.1.take() {
            self.0.run(script);
        }
        self.2.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn only_the_final_pass_fails_after_a_change() {
    let outside = Folder::with("echo secret > file");
    let link = format!("rm -r folder last; ln -s {0} folder; ln -s {0}/file last", outside.path().display());
    for script in ["truncate -s 5 big", "echo >> big", "echo >> a", "rm a", "rm last", "touch new", "rm last; mkfifo last", &link]
    {
        let (mut moving, mut stream) = (Move::new(Folder::with(FILES)), Vec::new());
        moving.sender.pass(Interrupting(&moving.source, Some(script), &mut stream), false).unwrap();
        assert!(!String::from_utf8_lossy(&stream).contains("secret"));
        moving.receiver.pass(&stream[..]).unwrap();
        moving.pass(true);

        let (mut moving, mut stream) = (Move::new(Folder::with(FILES)), Vec::new());
        assert_fails(moving.sender.pass(Interrupting(&moving.source, Some(script), &mut stream), true), "during the final pass");
        assert_fails(moving.receiver.pass(&stream[..]), "truncated");
        assert_fails(moving.sender.pass(Vec::new(), true), "failed pass");
    }
}

#[test]
fn an_export_counts_changes_and_stays_valid() {
    let (source, mut archive) = (Folder::with(FILES), Vec::new());
    let script = "truncate -s 5 big; rm -r folder last; mkfifo last";
    let exported = export(source.path(), Interrupting(&source, Some(script), &mut archive)).unwrap();
    assert_eq!((exported.files, exported.changed), (3, 2));
    assert_eq!(Folder::imported(&archive).unwrap().run("ls -F"), b"a\nbig\nlast|\n");
}
