//! Random uploads and random changes of an instance, compared with the rules for each path.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use proptest::prelude::*;
use ring_folder_copy::upload::{Merge, Policy};

use crate::uploads::Site;

/// The text of each file and link. Folders have no entry.
type Files = BTreeMap<String, String>;

const PATH: &str = "[abc](/[ab]){0,2}";
const LINK: &str = "link";
const DELETE: &str = "delete";

fn is_below(path: &str, folder: &str) -> bool {
    path != folder && Path::new(path).starts_with(folder)
}

fn read(dir: &Path, prefix: &str) -> Files {
    let mut files = Files::new();
    for entry in dir.read_dir().unwrap().map(Result::unwrap).filter(|entry| entry.file_name() != ".ring-upload") {
        let (path, kind) = (format!("{prefix}{}", entry.file_name().display()), entry.file_type().unwrap());
        if kind.is_dir() {
            files.extend(read(&entry.path(), &format!("{path}/")));
        } else {
            files.insert(path, if kind.is_symlink() { LINK.into() } else { fs::read_to_string(entry.path()).unwrap() });
        }
    }
    files
}

fn act_as_instance(site: &Site, path: &str, text: &str) {
    if read(&site.volume, "").keys().any(|file| is_below(path, file)) {
        return;
    }
    let path = site.volume.join(path);
    let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    match text {
        DELETE => {}
        LINK => std::os::unix::fs::symlink(&site.outside, path).unwrap(),
        _ => fs::write(path, text).unwrap(),
    }
}

fn check(policy: Policy, [base, upload, before, after]: [&Files; 4]) {
    for path in [base, upload, before, after].into_iter().flat_map(Files::keys).collect::<BTreeSet<_>>() {
        let [old, new, was, is] = [base, upload, before, after].map(|files| files.get(path));
        let is_in_the_way = upload.keys().any(|file| is_below(file, path));
        if new != old && (new.is_some() || was == old) {
            assert_eq!(is, new, "{path} must follow the upload");
        }
        let must_stay = match policy {
            Policy::Overwrite => new == old && !is_in_the_way,
            _ => new == old || was != old,
        };
        assert!(!must_stay || is == was, "{path} must stay");
    }
}

fn edits(texts: &'static str, most: usize) -> impl Strategy<Value = Vec<(String, String)>> {
    prop::collection::vec((PATH, texts), 0..=most)
}

proptest! {
    #![proptest_config(crate::random_changes::config())]

    #[test]
    fn a_merge_applies_all_or_nothing_and_keeps_the_files_of_instances(
        rounds in prop::collection::vec((edits("1|2|delete", 4), edits("1|x|longer|link|delete", 2), any::<bool>()), 1..8),
    ) {
        let (site, mut base, mut is_untouched) = (Site::new(), Files::new(), true);
        for (number, (of_user, of_instance, overwrites)) in rounds.into_iter().enumerate() {
            let mut upload = base.clone();
            for (path, text) in of_user {
                upload.retain(|file, _| *file != path && !is_below(file, &path) && !is_below(&path, file));
                upload.extend((text != DELETE).then_some((path, text)));
            }
            let files: Vec<_> = upload.iter().map(|(path, text)| (&**path, &**text)).collect();
            let policy = if overwrites { Policy::Overwrite } else { Policy::Merge };
            let (merge, before) = (Merge { policy, ..site.upload(&number.to_string(), &files, &[]) }, read(&site.volume, ""));
            let checked = merge.check();
            prop_assert_eq!(&read(&site.volume, ""), &before);
            prop_assert_eq!(merge.apply().is_ok(), checked.is_ok());
            let after = read(&site.volume, "");
            if let Err(error) = checked {
                let expected = ["replaces this folder", "both the upload", "would delete"];
                prop_assert!(expected[..if overwrites { 1 } else { 3 }].iter().any(|text| error.to_string().contains(text)), "{}", error);
                prop_assert!((!is_untouched || error.to_string().contains("would delete")) && after == before);
            } else {
                check(policy, [&base, &upload, &before, &after]);
                base = upload;
            }
            prop_assert_eq!(site.outside.read_dir().unwrap().count(), 0);
            for (path, text) in of_instance {
                act_as_instance(&site, &path, &text);
                is_untouched = false;
            }
        }
    }
}
