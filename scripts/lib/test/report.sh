# shellcheck shell=bash
# Records the results of scripts/test, and prints their summary.

start_report() {
    logs=$(mktemp -d "${TMPDIR:-/tmp}/ring-test.XXXXXX") || exit
    # One line for each test or step: result, seconds and name, separated by tabs.
    results=$logs/results
    # One line for each stage: seconds and name, separated by a tab.
    times=${RING_TEST_TIMES:-$logs/times}
    touch "$results" "$times" "$logs/failures"
}

# record RESULT SECONDS NAME
record() {
    printf '%s\t%s\t%s\n' "$@" >>"$results"
    if [[ -n ${running_stage-} && $1 != skipped ]]; then touch "$logs/$running_stage.ran"; fi
}

# timed NAME COMMAND...: adds the duration of the command to the summary.
timed() {
    local begin=$SECONDS status=0
    "${@:2}" || status=$?
    printf '%s\t%s\n' $((SECONDS - begin)) "$1" >>"$times"
    return "$status"
}

# as_stage STAGE COMMAND...: runs a command whose results belong to the stage.
as_stage() {
    local running_stage=$1
    timed "$@"
}

# has_run STAGE: succeeds if a test or step of the stage has passed or failed.
has_run() { [ -e "$logs/$1.ran" ]; }

# skip NAME REASON: the counterpart of `ring_guard::skip`.
skip() {
    local result=skipped
    if [ -n "${RING_REQUIRE_LAB-}" ]; then result=failed; fi
    record "$result" 0 "$1: $2"
    printf '== %s: %s: %s\n' "$1" "$result" "$2"
}

# unavailable REASON: a step returns this result if a requirement is missing.
unavailable() { echo "$1" >&2; return 77; }

# step NAME COMMAND...: runs one check in a subshell. After the exit code 77, its last line names the missing requirement.
step() {
    local name=$1 begin=$SECONDS result=passed log=$logs/$1.log status
    printf '== %s\n' "$name"
    "${@:2}" 2>&1 | tee "$log"
    status=${PIPESTATUS[0]}
    if [ "$status" -eq 77 ]; then skip "$name" "$(tail -n 1 "$log")"; return 77; fi
    if [ "$status" -ne 0 ]; then
        result=failed
        { echo "$name:"; tail -n 25 "$log" | sed 's/^/    /'; } >>"$logs/failures"
    fi
    record "$result" $((SECONDS - begin)) "$name"
    printf '== %s: %s (%ss)\n' "$name" "$result" $((SECONDS - begin))
    return "$status"
}

print_problems() {
    printf '\n'
    # One missing right skips many tests, so each reason has one line.
    awk -F '\t' '$1 == "skipped" { at = index($3, ": "); reason = substr($3, at + 2); tests[reason]++; name[reason] = substr($3, 1, at - 1) }
        END { for (reason in tests) print "skipped: " (tests[reason] > 1 ? tests[reason] " tests" : name[reason]) ": " reason }' "$results" | sort
    # Many CI services show only the end of a long output, so the causes are repeated here.
    head -n 150 "$logs/failures"
    awk -F '\t' '$1 == "flaky" || $1 == "failed" { print $1 ": " $3 }' "$results"
}

print_times() {
    awk -F '\t' '!($2 in seconds) { names[++count] = $2 } { seconds[$2] += $1 }
        END { for (n = 1; n <= count; n++) printf "%6.1f min  %s\n", seconds[names[n]] / 60, names[n] }' "$times"
}

# Fails if a test has failed.
print_total() {
    local failed
    failed=$(grep -c '^failed' "$results")
    printf 'took %s min; all results: %s\n' $(((SECONDS + 30) / 60)) "$results"
    printf '%s passed, %s failed, %s skipped\n' "$(grep -cE '^(passed|flaky)' "$results")" "$failed" "$(grep -c '^skipped' "$results")"
    [ "$failed" -eq 0 ]
}
