# shellcheck shell=bash disable=SC2154 # report.sh and stages.sh set the variables.
# Runs the Rust tests of a stage of scripts/test.

# Lab tests that may run a second time. Never add the simulation, the fault runner or a check for lost data: a rare failure is their result.
repeatable='^ring-tests::tests e2e::(network|ingress|broken_engine|devices|every_node|exec|health|hung_services|job_guide|lab|registry|uninterrupted_update)::'
repeatable+='|^ring-tunnel::devices |^ring-cli::cli push::engines::|^ring-runtime-vm::runtime_vm net::'

# nextest NAME FILTER: writes the results to `$logs/NAME`, and the first lines of each failure to `$logs/NAME.failures`.
nextest() {
    local status=0 written=target/nextest/default/junit.xml report=target/nextest/$1.xml
    rm -f "$written"
    cargo nextest run --workspace "${features[@]}" --profile default --cargo-quiet --no-tests fail --filterset "$2" || status=$?
    if [ -f "$written" ]; then mv "$written" "$report"; else report=/dev/null; fi
    awk -f scripts/lib/test/results.awk "$report" >"$logs/$1"
    awk -f scripts/lib/test/failures.awk "$report" >"$logs/$1.failures"
    # nextest can also fail before or between the tests.
    if [ "$status" -ne 0 ] && ! grep -q '^failed' "$logs/$1"; then printf 'failed\t0\tnextest (exit code %s)\n' "$status" >>"$logs/$1"; fi
}

# passes_alone "BINARY TEST"
passes_alone() {
    printf '== once more, alone: %s\n' "$1"
    nextest repeated "binary_id(=${1% *}) & test(=${1#* })" </dev/null
    [ "$(cut -f 1 "$logs/repeated")" = passed ]
}

# run_tests STAGE FILTER
run_tests() {
    local begin=$SECONDS result seconds name
    printf '== %s: tests\n' "$1"
    nextest "$1" "$2"
    cat "$logs/$1.failures" >>"$logs/failures"
    while IFS=$'\t' read -r result seconds name; do
        if [[ $result = failed && $name =~ $repeatable ]] && passes_alone "$name"; then
            result=flaky
            name+=": first run:$(grep -xF -A 2 "${name#* }:" "$logs/$1.failures" | grep '^ ' | tr -s '\n\t ' ' ')"
        fi
        record "$result" "$seconds" "[$1] $name"
    done <"$logs/$1"
    printf '== %s: tests: %ss; the slowest five (all times are in target/nextest/%s.xml):\n' "$1" $((SECONDS - begin)) "$1"
    sort -t $'\t' -k 2,2nr "$logs/$1" | awk -F '\t' 'NR <= 5 { printf "%7.0fs %s\n", $2, $3 }'
}
