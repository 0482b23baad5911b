# shellcheck shell=bash disable=SC2154,SC2034 # scripts/test and its other parts share the variables.
# The stages of scripts/test: their tests, and what they install and build first.

source scripts/lib/test/checks.sh

stages=()
declare -A contents=()
stage() { stages+=("$1"); contents[$1]=$2; }
stage default "format, lints, unit tests, the simulation and clusters of processes"
stage small-lab "one path through each area of the lab, and its checks for lost data (root)"
stage lab "hosts with real networks, Docker, Podman, systemd and faults (root)"
stage upgrades "servers that upgrade from the previous release (root)"
stage dashboard "the dashboard in a browser"
stage rest-fuzz "seeded requests to the REST API, against its description"
stage fuzz "the parsers under libFuzzer"
stage dependencies "licences and versions of crates, and the client without the node"
stage advisories "known vulnerabilities of crates"
stage old-docker "network, ingress and builds with the Docker of the system (root)"
stage pipelines "the GitHub Action and the GitLab template"
stage installation "the packages and install.sh in a new Debian system (root)"
stage kvm "micro-VMs with Cloud Hypervisor, virtiofsd and /dev/kvm (root)"
stage emulated "complete guests of micro-VMs in emulated machines (root)"
stage machines "power cuts and memory pressure on an emulated server (root)"

# These stages leave a part of the processor idle, so each has a partner that runs beside it.
declare -A partners=([small-lab]=dependencies [dashboard]=rest-fuzz)

# Filters of nextest. The default stage has each test that no other stage has.
guests='package(ring-tests) & test(/^e2e::servers::micro_vms::/)'
emulated="binary(=runtime_vm) & test(/^vm::stock::/) | ($guests)"
kvm='package(ring-runtime-vm) & test(/^(tiny|vm::real)::|with_the_real_vmm|the_real_virtiofsd/) | test(/^e2e::micro_vms::/)'
machines='package(ring-tests) & test(/^e2e::servers::machine::/)'
upgrades='package(ring-tests) & test(/^e2e::servers::upgrade::/)'
lab='package(ring-tests) & test(/^(e2e|faults|cluster::memory)::/) | binary(/^(runtime_docker|runtime_vm|guest|devices)$/)'
lab+=' | binary(=cli) & test(/^push::engines::/) | package(ring-benches) & test(/^etcd::/)'
lab="($lab) - ($machines | $upgrades | $emulated | $kvm)"
default="not ($lab | $upgrades | $kvm | $emulated | $machines)"
long='test(random_histories) | package(ring-tests) & test(/^cluster::/) - test(/^cluster::(api|ci|jobs|joining|rollouts|single_host)::/)'

prepare_machine() {
    local packages=--checks name
    for name in small-lab lab upgrades old-docker installation kvm emulated machines; do
        if [ -n "${selected[$name]-}" ]; then packages=--tests; fi
    done
    # Some tests of the default stage use programs of the lab, and must not be skipped.
    if [ -n "${RING_REQUIRE_LAB-}" ]; then packages=--tests; fi
    step setup scripts/setup "$packages" || return
    source scripts/lib/build.sh
    # The lab tests the allocator of a release. All runs with the packages of the lab use it, so that they share one build.
    features=()
    if [ "$packages" = --tests ]; then features=(--features ring-orchestrator/jemalloc); fi
}

# Fails if the stage cannot run.
prepare_stage() {
    case "$1" in
        default)
            step format check_format || [ $? -eq 77 ] || return
            step "Python lints" scripts/lib/check-python || [ $? -eq 77 ] || return
            ;;
        # A missing image only skips the tests of servers.
        small-lab | lab)
            step "image of servers" scripts/lib/install-server || [ $? -eq 77 ] || return
            step "image of PostgreSQL" scripts/lib/install-postgres || [ $? -eq 77 ]
            ;;
        machines | emulated) step "image of servers" scripts/lib/install-server || [ $? -eq 77 ] ;;
        upgrades) step "previous release" scripts/previous && step "image for the upgrades" scripts/lib/install-server ;;
        dashboard) step "tools of the dashboard" scripts/test-dashboard --setup ;;
        rest-fuzz) step "tools of the REST fuzzer" scripts/api-fuzz --setup ;;
        fuzz) step "fuzz targets" scripts/fuzz -b ;;
        dependencies | advisories) step "cargo-deny for $1" have_tool cargo-deny 0.19.0 ;;
        pipelines) step "tools of the pipelines" scripts/test-pipelines --setup ;;
        installation) step "Debian system" scripts/lib/test-install --setup ;;
    esac
}

build_tests() {
    step nextest have_tool cargo-nextest 0.9.132 || return
    step build cargo build --workspace --all-targets "${features[@]}" || return
    # This precedes the tests, so that the run after a failure is faster too. The cache only saves time, so its errors fail no run.
    if [ -n "${RING_SAVE_DEPENDENCIES-}" ]; then scripts/lib/dependency-cache save || true; fi
    step lints check_lints || [ $? -eq 77 ]
}

# Prints the lines of small-lab.txt without its comments.
small_lab_lines() { grep -vE '^(#|$)' scripts/lib/test/small-lab.txt; }

run_small_lab() {
    local area program start filter='none()'
    local faults=KillLeader,KillAll,KillAgent,CutOffLeader,CutOffAgent,PowerLoss,FailingSync,KillDocker,Prune,WipeAgent,RestoreMajority
    while read -r area program start; do
        filter+=" | binary(=$program)${start:+ & test(/^$start/)}"
    done < <(small_lab_lines)
    RING_FAULT_KINDS=$faults run_tests small-lab "($lab) & ($filter)"
    # Without this check, a renamed test would leave the stage unnoticed.
    while read -r area program start; do
        grep -qF "::$program $start" "$logs/small-lab" || record failed 0 "small-lab.txt: no test matches '$area $program $start'"
    done < <(small_lab_lines)
}

run_stage() {
    local current
    case "$1" in
        default)
            step "tests of the scripts" test_scripts
            if [ "$quick" = yes ]; then
                run_tests default "($default) - ($long)"
                record skipped 0 "the long simulation and most clusters: --quick omits them"
            else
                step "planner benchmark" check_benchmark
                run_tests default "$default"
            fi
            ;;
        small-lab) run_small_lab ;;
        lab)
            run_tests lab "$lab"
            # The conformance suite starts the `dockerd` in PATH, so the run above has tested the Docker of the system.
            if current=$(scripts/lib/install-docker); then
                PATH=$current:$PATH run_tests lab-conformance 'binary(=runtime_docker) & test(/^docker::/)'
            fi
            ;;
        upgrades) run_tests upgrades "$upgrades" ;;
        dashboard) step dashboard scripts/test-dashboard ;;
        rest-fuzz) step "fuzzed REST API" scripts/api-fuzz ;;
        fuzz) step "fuzzed parsers" scripts/fuzz ;;
        dependencies)
            step "cargo deny" cargo deny --all-features check --hide-inclusion-graph bans licenses sources
            step "client alone" check_client_without_store
            ;;
        advisories) step advisories check_advisories ;;
        old-docker) RING_LAB_DOCKER=path run_tests old-docker "($lab) & test(/^(e2e::(network|ingress)|engines)::/)" ;;
        pipelines) step pipelines scripts/test-pipelines ;;
        installation)
            local ring=${CARGO_TARGET_DIR:-target}/debug/ring
            step "smoke test" scripts/lib/smoke-test --node "$ring" --client "$ring"
            step installation scripts/lib/test-install
            ;;
        machines) run_tests machines "$machines" ;;
        kvm) run_tests kvm "$kvm" ;;
        emulated)
            run_tests emulated "$guests"
            step "emulated guests" scripts/test-micro-vms
            step "emulated network" scripts/test-micro-vms --network
            ;;
    esac
}
