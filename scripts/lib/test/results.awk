# Converts the JUnit file of nextest to one line for each test: result, seconds and name, separated by tabs.
# Rust tests cannot skip themselves, so a test that passes after it has printed `SKIPPED: REASON` counts as skipped.

function attribute(key) {
    return match($0, " " key "=\"[^\"]*\"") ? substr($0, RSTART + length(key) + 3, RLENGTH - length(key) - 4) : ""
}

/<testcase / { name = attribute("classname") " " attribute("name"); seconds = attribute("time"); result = "passed"; reason = "" }
/<(failure|error)[ >\/]/ { result = "failed" }
/SKIPPED: / && result == "passed" {
    result = "skipped"
    reason = ": " substr($0, index($0, "SKIPPED: ") + 9)
    sub(/<.*/, "", reason)
    gsub(/&(apos|quot);/, "'", reason)
}
/<\/testcase>/ || /<testcase .*\/>/ { printf "%s\t%s\t%s%s\n", result, seconds, name, reason }
