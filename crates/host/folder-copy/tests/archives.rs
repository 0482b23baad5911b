//! Exchanges valid archives with other programs.

use ring_folder_copy::{export, import, measure};
use ring_guard::Need;

use crate::common::{Folder, Move, assert_fails, without_root};

const TAR: &str = "tar --xattrs --xattrs-include='*' --numeric-owner";

fn assert_exact(copy: &Folder, source: &Folder) {
    copy.assert_equals(source);
    assert_eq!(measure(copy.path()).unwrap().bytes, measure(source.path()).unwrap().bytes, "holes");
}

fn assert_basics(archive: &[u8], source: &Folder) {
    let basics = |folder: &Folder| folder.describe().into_iter().map(|(path, (basic, _))| (path, basic)).collect::<Vec<_>>();
    assert_eq!(basics(&Folder::imported(archive).unwrap()), basics(source));
}

#[test]
fn import_and_gnu_tar_restore_an_export() {
    let (source, other) = (Folder::with_all_kinds(), Folder::new());
    std::os::unix::net::UnixListener::bind(source.path().join("socket")).unwrap();
    source.run("touch -d @-0.25 hole");
    assert_exact(&Folder::imported(&source.exported()).unwrap(), &source);
    // Without root, GNU tar cannot extract a read-only file with extended attributes.
    if !rustix::process::geteuid().is_root() {
        source.run("chmod u+w locked/file");
    }
    std::fs::write(other.path().join("a"), source.exported()).unwrap();
    assert_exact(&Folder::with(&format!("{TAR} -xpf {}/a", other.path().display())), &source);
}

#[test]
fn import_reads_the_formats_of_gnu_tar() {
    let source = Folder::with_all_kinds();
    for version in ["0.0", "0.1", "1.0"] {
        let archive = source.run(&format!("{TAR} --format=posix --sparse --sparse-version={version} -c ."));
        assert_exact(&Folder::imported(&archive).unwrap(), &source);
    }
    assert_basics(&source.run("tar --format=gnu --sparse --label=a -c ."), &source);
    assert_basics(&source.run("tar --format=gnu -c . ./program"), &source);
    assert_fails(Folder::imported(&source.run("tar --acls -c .")), "only as text");
}

#[test]
fn import_reads_busybox_and_git() {
    let source = Folder::with("d=$(printf %090d 1); mkdir $d; echo a > $d/$d; ln -s $d/$d link");
    if ring_guard::has(&[Need::Program("busybox")]) {
        assert_basics(&source.run("busybox tar -c ."), &source);
    }
    if ring_guard::has(&[Need::Owners, Need::Program("git")]) {
        let git = "env -i PATH=\"$PATH\" git";
        let commit = format!("{git} init -q; {git} add .; {git} -c user.name=a -c user.email=a@b commit -qm a");
        let archive = source.run(&format!("{commit}; {git} archive HEAD"));
        assert_eq!(Folder::imported(&archive).unwrap().run("ls | wc -l; cat link"), b"2\na\n");
    }
}

#[test]
fn import_accepts_missing_parents_repeated_entries_and_attributes_of_macos() {
    let tar = "tar --format=posix --pax-option=SCHILY.xattr.com.apple.provenance:=a";
    let script = format!("mkdir -p a/b; echo first > a/b/c; {tar} -cf t a/b/c; echo last > a/b/c; {tar} -rf t a/b/c; cat t");
    assert_eq!(Folder::imported(&Folder::new().run(&script)).unwrap().run("cat a/b/c; stat -c %a a"), b"last\n755\n");
}

#[test]
fn sizes_omit_holes_and_count_hard_links_once() {
    let (source, copy) =
        (Folder::with("mkdir d; echo abc > a; ln a b; truncate -s 20G hole; seq 50000 | head -c 65536 >> hole"), Folder::new());
    let size = measure(source.path()).unwrap();
    assert_eq!((size.bytes, size.files), (65_540, 3));
    assert!((65_540..1 << 20).contains(&size.disk));
    assert_eq!(import(copy.path(), &source.exported()[..]).unwrap(), size);
    assert_fails(import(copy.path(), &source.exported()[..]), "not empty");
    assert_fails(measure(&source.path().join("missing")), "no such file");
}

#[test]
fn paths_can_be_longer_than_a_system_call_accepts_but_have_a_depth_limit() {
    let path = "a-folder-with-a-long-name/".repeat(256);
    let mut moving = Move::new(Folder::with(&format!("mkdir -p {path}")));
    let (archive, mut stream) = (moving.source.exported(), Vec::new());
    assert!(Folder::imported(&archive).unwrap().exported() == archive);
    moving.sender.pass(&mut stream, true).unwrap();
    moving.receiver.pass(&stream[..]).unwrap();
    assert!(moving.copy.exported() == archive);
    let deeper = Folder::with(&format!("mkdir -p {path}a"));
    assert_fails(export(deeper.path(), Vec::new()), "more than 256 levels");
    assert_fails(Folder::imported(&deeper.run("tar -c .")), "more than 256 levels");
}

#[test]
fn an_ordinary_user_copies_only_readable_files_of_that_user() {
    without_root(|| {
        let source = Folder::with_ordinary_kinds();
        assert_exact(&Folder::imported(&source.exported()).unwrap(), &source);
        assert_fails(Folder::imported(&source.run("tar --owner=0 -c empty")), "does not run as root");
        source.run("chmod 0 tail");
        let mut archive = Vec::new();
        assert_fails(export(source.path(), &mut archive), "\"tail\": cannot open the file: permission denied");
        assert_fails(Folder::imported(&archive), "truncated");
        assert_fails(Move::new(source).sender.pass(Vec::new(), false), "permission denied");
    });
}
