//! Checks that no test hides a missing requirement.

use crate::architecture::sources::rust_files;

#[test]
fn only_the_guard_reports_a_skipped_test() {
    let sources = ["crates", "tests", "benches"].into_iter().flat_map(rust_files);
    for source in sources.filter(|source| !source.path.starts_with("crates/tests/guard/") && source.path != file!()) {
        let mut code = source.text.lines().filter(|line| !line.trim_start().starts_with("//"));
        let own = code.find(|line| ["SKIPPED:", "NOT RUN", "RING_REQUIRE_LAB"].iter().any(|text| line.contains(text)));
        assert_eq!(own, None, "{}: call `ring_guard::has` or `ring_guard::skip`, so that CI notices the skip", source.path);
    }
}
