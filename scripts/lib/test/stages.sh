# shellcheck shell=bash disable=SC2154,SC2034 # scripts/test and its other parts share the variables.
# The stages of scripts/test: their tests, and what they install and build first.

source scripts/lib/test/checks.sh

stages=()
declare -A contents=()
stage() { stages+=("$1"); contents[$1]=$2; }
stage default "format, lints, unit tests, the simulation and clusters of processes"
stage lab "hosts with real networks, Docker, Podman, systemd and faults (root)"
stage upgrades "clusters with nodes of the previous release"
stage dashboard "the dashboard in a browser"
stage api "ring-api against its release"
stage fuzz "seeded fuzzers of the parsers and the REST API"
stage dependencies "licences and versions of crates, and the client without the node"
stage advisories "known vulnerabilities of crates"
stage old-upgrades "clusters with nodes of an older cluster version (root)"
stage old-docker "network, ingress and builds with the Docker of the system (root)"
stage pipelines "the GitHub Action and the GitLab template"
stage installation "the packages and install.sh in a new Debian system (root)"
stage kvm "micro-VMs with Cloud Hypervisor, virtiofsd and /dev/kvm (root)"
stage emulated "complete guests of micro-VMs in emulated machines (root)"
stage machines "power cuts and memory pressure on an emulated server (root)"

# Each of these stages uses about one core, so two run together. The second pair compiles, and the first pair does not.
declare -A partners=([dashboard]=fuzz [api]=dependencies)

# Filters of nextest. The default stage has each test that no other stage has.
guests='package(ring-tests) & test(/^e2e::servers::micro_vms::/)'
emulated="binary(=runtime_vm) & test(/^vm::stock::/) | ($guests)"
kvm='package(ring-runtime-vm) & test(/^(tiny|vm::real)::|with_the_real_vmm|the_real_virtiofsd/) | test(/^e2e::micro_vms::/)'
machines='package(ring-tests) & test(/^e2e::servers::machine::/)'
old_upgrades='package(ring-tests) & test(/^(cluster::upgrades|e2e)::.*older_release/)'
upgrades="test(/^(cluster::upgrades|e2e::servers::upgrade)::/) - ($old_upgrades)"
lab='package(ring-tests) & test(/^(e2e|faults|cluster::memory)::/) | binary(/^(runtime_docker|runtime_vm|guest|devices)$/)'
lab+=' | binary(=cli) & test(/^push::engines::/) | package(ring-benches) & test(/^etcd::/)'
lab="($lab) - ($machines | $upgrades | $emulated | $kvm | $old_upgrades)"
default="not ($lab | $upgrades | $old_upgrades | $kvm | $emulated | $machines)"
lab_second='test(/^e2e::(guides|compose|databases|broken_engine|hung_services|ingress|network|volumes|stored_images|image_clean_up|registry)::/)'
lab_third='test(/^e2e::servers::/)'
long='test(random_histories) | package(ring-tests) & test(/^cluster::/) - test(/^cluster::(api|ci|jobs|joining|rollouts|single_host)::/)'

prepare_machine() {
    local packages=--checks name
    for name in lab old-upgrades old-docker installation kvm emulated machines; do
        if [ -n "${selected[$name]-}" ]; then packages=--tests; fi
    done
    # Some tests of the default stage use programs of the lab, and must not be skipped.
    if [ -n "${RING_REQUIRE_LAB-}" ]; then packages=--tests; fi
    step setup scripts/setup "$packages" || return
    source scripts/lib/build.sh
    # The lab tests the allocator of a release. The feature changes only the last crate of the program.
    features=()
    if [ -n "${selected[lab]-}" ]; then features=(--features ring-orchestrator/jemalloc); fi
}

# Fails if the stage cannot run.
prepare_stage() {
    case "$1" in
        default)
            step format check_format || [ $? -eq 77 ] || return
            step "Python lints" scripts/lib/check-python || [ $? -eq 77 ] || return
            ;;
        # A missing image only skips the tests of servers.
        lab | machines | emulated) step "image of servers" scripts/lib/install-server || [ $? -eq 77 ] ;;
        upgrades) step "previous release" scripts/previous ;;
        old-upgrades) step "older release" scripts/previous "$(cat tests/older-release)" ;;
        dashboard) step "tools of the dashboard" scripts/test-dashboard --setup ;;
        api) step "tools of the API check" scripts/check-api --setup ;;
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
        lab)
            case "${RING_LAB_PART-}" in
                1) run_tests lab "($lab) - $lab_second - $lab_third" ;;
                2) run_tests lab-2 "($lab) & $lab_second" ;;
                3) run_tests lab-3 "($lab) & $lab_third" ;;
                *) run_tests lab "$lab" ;;
            esac
            # The conformance suite starts the `dockerd` in PATH, so the run above has tested the Docker of the system.
            if [ "${RING_LAB_PART:-2}" = 2 ] && current=$(scripts/lib/install-docker); then
                PATH=$current:$PATH run_tests lab-conformance 'binary(=runtime_docker) & test(/^docker::/)'
            fi
            ;;
        upgrades) run_tests upgrades "$upgrades" ;;
        dashboard) step dashboard scripts/test-dashboard ;;
        api) step ring-api scripts/check-api ;;
        fuzz) step "fuzzed parsers" scripts/fuzz; step "fuzzed REST API" scripts/api-fuzz ;;
        dependencies)
            step "cargo deny" cargo deny --all-features check --hide-inclusion-graph bans licenses sources
            step "client alone" check_client_without_store
            ;;
        advisories) step advisories check_advisories ;;
        old-upgrades) run_tests old-upgrades "$old_upgrades" ;;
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
