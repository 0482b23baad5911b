#!/bin/sh
# Installs or upgrades ring on this host, and lets the host create or join a cluster if you want. See docs/reference/install.md.
set -eu

# scripts/release writes both values: the address of the release, and the Ed25519 key that verifies its files.
url=''
public_key=''

usage() {
    cat <<'TEXT'
Installs or upgrades ring on this host. Run it as root. On macOS, it installs only the command line.

  install.sh [--tarball]                                installs ring
  install.sh [--tarball] join ADDR --token T [OPTION]…  also joins a cluster, and starts ring as a service
  install.sh [--tarball] init --advertise IP [OPTION]…  also creates a cluster, and starts ring as a service
  install.sh --client DIR                               installs only the command line into DIR, and needs no root

OPTION is any option of `ring cluster join` or `init`, such as --role control, --name or --label.
--tarball installs into /usr/local, also on hosts with Debian packages.

RING_INSTALL_URL    another address of the release files
RING_INSTALL_KEY    public key that must have signed them, instead of the key in this script
TEXT
}

say() { printf '%s\n' "$*"; }
die() { printf 'error: %s\n' "$*" >&2; exit 1; }
has() { command -v "$1" >/dev/null 2>&1; }

env_file=/etc/ring/ring.env
needrestart_file=/etc/needrestart/conf.d/ring.conf
# Longest wait for the locks of apt and dpkg, in seconds.
lock_timeout=900
work='' staged='' replacing=''

# Runs at the end, also after an error or a signal.
finish() {
    status=$?
    trap '' EXIT HUP INT TERM
    if [ -n "$replacing" ]; then restore_files; fi
    if [ -n "$staged" ]; then rm -rf "$staged"; fi
    if [ -n "$work" ]; then rm -rf "$work"; fi
    exit "$status"
}

check_host() {
    [ -n "$public_key" ] || die "this copy of install.sh belongs to no release: use the install.sh of a release, or set RING_INSTALL_KEY"
    [ -n "$url" ] || die "the address of the release is missing: set RING_INSTALL_URL"
    [ "$kind" = client ] || [ "$(id -u)" -eq 0 ] || die "the installation needs root: run this script with sudo"
    case $system in Linux | Darwin) ;; *) die "there is no release for $system: nodes need Linux, and the command line also runs on macOS" ;; esac
    machine=$(uname -m)
    case $machine in
        x86_64) debian=amd64 ;;
        aarch64 | arm64) machine=aarch64 debian=arm64 ;;
        *) die "there is no release for the processor type $machine" ;;
    esac
    check_processor
    # macOS has LibreSSL, and its runners at GitHub have OpenSSL 1.1 first in PATH. sudo can remove `brew` from PATH.
    for folder in /usr/local/opt/openssl@3/bin /opt/homebrew/opt/openssl@3/bin; do
        if [ "$system" != Linux ] && [ -x "$folder/openssl" ]; then PATH=$folder:$PATH; fi
    done
    for tool in openssl tar gzip; do
        has "$tool" || die "the program $tool is missing: install it, then run this script again"
    done
    is_local_url || has curl || has wget || die "curl and wget are missing: install one of them, then run this script again"
    # These programs cannot verify an Ed25519 signature, and their error would look like a wrong signature.
    case $(openssl version) in
        LibreSSL* | 'OpenSSL '[01].*) die "the signature needs OpenSSL 3, and PATH has $(openssl version): install it, on macOS with 'brew install openssl'" ;;
    esac
    if [ "$system" != Linux ] || [ "$kind" = client ]; then return 0; fi
    case $(getconf GNU_LIBC_VERSION 2>/dev/null) in
        'glibc 2.'[0-9] | 'glibc 2.'[0-2][0-9] | 'glibc 2.3'[0-3]) die "ring needs glibc 2.34 or later, and this host has $(getconf GNU_LIBC_VERSION)" ;;
        'glibc '*) ;;
        *) die "ring needs glibc, which this host does not have. The static client of the release also runs here: use --client DIR" ;;
    esac
}

# The default processor of QEMU is older than the program needs.
check_processor() {
    if [ "$machine" != x86_64 ] || ! grep -qs '^flags' /proc/cpuinfo; then return 0; fi
    model=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)
    for flag in cx16 lahf_lm popcnt sse4_1 sse4_2 ssse3; do
        grep -qw "$flag" /proc/cpuinfo ||
            die "ring needs a processor of the level x86-64-v2, and '$model' lacks $flag: in a virtual machine, select the processor model 'host', or 'Nehalem' or newer. Nothing was installed"
    done
}

is_local_url() { [ "${url#file://}" != "$url" ]; }

download() {
    if has curl; then
        curl -fsSL --retry 3 --connect-timeout 20 -o "$work/$1" "$url/$1"
    elif is_local_url; then
        # wget cannot read local files.
        folder=${url#file://}
        cp "${folder#localhost}/$1" "$work/$1"
    else
        wget -q --tries 4 --timeout 20 -O "$work/$1" "$url/$1"
    fi || die "cannot download $url/$1"
}

# Downloads the list of checksums, and the one file whose name matches the pattern. Sets `file`.
download_release() {
    download SHA256SUMS
    download SHA256SUMS.sig
    printf -- '-----BEGIN PUBLIC KEY-----\n%s\n-----END PUBLIC KEY-----\n' "$public_key" >"$work/key.pem"
    openssl pkeyutl -verify -pubin -inkey "$work/key.pem" -rawin -in "$work/SHA256SUMS" -sigfile "$work/SHA256SUMS.sig" >/dev/null 2>&1 ||
        die "the signature of $url/SHA256SUMS is wrong: nothing was installed"
    file=$(sed -n "s|^[0-9a-f]*  \($1\)\$|\1|p" "$work/SHA256SUMS")
    [ -n "$file" ] || die "$url has no file for this host ($machine)"
    download "$file"
    # Not every macOS has sha256sum.
    checksum=$(openssl dgst -sha256 -r <"$work/$file")
    grep -qxF "${checksum%% *}  $file" "$work/SHA256SUMS" || die "the checksum of $url/$file is wrong: nothing was installed"
}

package_status() { dpkg-query -W -f '${db:Status-Status}' ring 2>/dev/null || true; }

# Installs the package, and sets `before` to its previous status. Automatic upgrades hold the locks for minutes after the first boot.
# The option DPkg::Lock::Timeout of apt would not wait for the lock of the downloads.
run_apt() {
    deadline=''
    while :; do
        before=$(package_status)
        # Without NEEDRESTART_SUSPEND, Ubuntu restarts all outdated services of the host after the installation.
        if LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get install -y -q --no-install-recommends \
            --allow-downgrades --reinstall -o Dpkg::Options::=--force-confold "$work/$file" >"$work/apt.log" 2>&1; then
            return 0
        fi
        grep -q '^E: Could not get lock' "$work/apt.log" || return 1
        if [ -z "$deadline" ]; then
            say "Another program uses apt or dpkg. Waiting for it, at most $((lock_timeout / 60)) minutes."
            deadline=$(($(date +%s) + lock_timeout))
        fi
        [ "$(date +%s)" -lt "$deadline" ] || return 1
        sleep 1
    done
}

# apt checks all dependencies before it changes anything.
install_package() {
    download_release "ring_[^/]*_$debian\.deb"
    # apt reads the file with another user.
    chmod 755 "$work"
    if ! run_apt; then
        tail -n 20 "$work/apt.log" >&2
        if [ "$before" != installed ] && [ "$(package_status)" != "$before" ]; then
            dpkg --remove --force-remove-reinstreq ring >/dev/null 2>&1 || true
        fi
        die "apt cannot install the package: ring was not installed or upgraded"
    fi
    ring=/usr/bin/ring
}

# Replaces the files in /usr/local one by one, and the program at the end. After an error, `restore_files` restores all of them.
install_tarball() {
    download_release "ring-[0-9][^/]*-linux-$machine\.tar\.gz"
    prefix=/usr/local
    # Files can replace others in one step only on the same file system.
    staged=$(mktemp -d "$prefix/.ring-install.XXXXXX")
    mkdir "$staged/new" "$staged/old"
    tar -xzf "$work/$file" -C "$staged/new" --strip-components=1
    "$staged/new/bin/ring" --version >/dev/null || die "the program does not run on this host: nothing was installed"
    (cd "$staged/new" && find bin sbin lib share -type f ! -path bin/ring && echo bin/ring) >"$work/files"
    : >"$work/replaced"
    replacing=yes
    while read -r name; do
        mkdir -p "$prefix/${name%/*}" "$staged/old/${name%/*}"
        if [ -e "$prefix/$name" ]; then cp -p "$prefix/$name" "$staged/old/$name"; fi
        echo "$name" >>"$work/replaced"
        mv -f "$staged/new/$name" "$prefix/$name"
    done <"$work/files"
    replacing=''
    ring=$prefix/bin/ring
    if [ -d "${needrestart_file%/*}" ] && [ ! -e "$needrestart_file" ]; then
        cp "$prefix/share/doc/ring/needrestart.conf" "$needrestart_file"
    fi
    # Records an existing node, as the package does.
    env -u RING_DATA_DIR -u RING_CONFIG_DIR "$ring" __remember >/dev/null 2>&1 || true
    if runs_systemd; then systemctl daemon-reload; fi
}

# install_client DIR
install_client() {
    if [ "$system" = Darwin ]; then platform=macos; else platform=linux; fi
    download_release "ring-client-[0-9][^/]*-$platform-$machine\.tar\.gz"
    ring=$1/ring
    mkdir -p "$1"
    staged=$(mktemp -d "$1/.ring-install.XXXXXX")
    tar -xzf "$work/$file" -C "$staged" --strip-components=1
    "$staged/ring" --version >/dev/null || die "the program does not run on this host: nothing was installed"
    mv -f "$staged/ring" "$ring"
}

install_macos_client() {
    install_client /usr/local/bin
    mkdir -p /usr/local/share/doc/ring
    mv -f "$staged/copyright" /usr/local/share/doc/ring/
}

restore_files() {
    while read -r name; do
        if [ -e "$staged/old/$name" ]; then mv -f "$staged/old/$name" "$prefix/$name"; else rm -f "$prefix/$name"; fi
    done <"$work/replaced"
    say "the installation failed: the previous files are restored" >&2
}

runs_systemd() { [ -d /run/systemd/system ] && has systemctl; }

# An upgrade does not restart ring, because only one control node may be down at a time.
describe_services() {
    if [ "$1" = "$2" ] || ! runs_systemd; then return; fi
    for service in ring-server ring-agent; do
        if systemctl --quiet is-active "$service" 2>/dev/null; then say "$service still runs $1. To change this, run: systemctl restart $service"; fi
    done
}

# Containers are optional, so this script does not install Docker.
describe_docker() {
    if ! has docker && ! has podman; then
        say "Docker is missing. This host can run processes, but no containers. To run containers, install Docker 20.10 or newer."
    fi
}

# Sets the variables of the service, so that the join uses the same directories.
read_service_environment() {
    # Without HOME, the configuration directory is /etc/ring, as in the service.
    unset HOME XDG_CONFIG_HOME RING_CONFIG_DIR RING_CONFIG_FILE
    RING_DATA_DIR=/var/lib/ring
    if [ -r "$env_file" ]; then
        while IFS= read -r line || [ -n "$line" ]; do
            case $line in RING_*=*) ;; *) continue ;; esac
            value=${line#*=}
            case $value in \"*\" | \'*\') value=${value#?} value=${value%?} ;; esac
            export "${line%%=*}=$value"
        done <"$env_file"
    fi
    export RING_DATA_DIR
}

check_not_joined() {
    [ ! -e "$RING_DATA_DIR/identity/host.json" ] || die "this host belongs to a cluster already. To start it, run: systemctl enable --now ring-agent (or ring-server on a control node). To join another cluster, first remove identity and store in $RING_DATA_DIR. Its other folders can hold the data of volumes"
}

# set_up join|init ARGUMENT...
set_up() {
    "$ring" host install --without-systemd "$@" ||
        die "ring is installed, but this host did not join or create a cluster. Solve the problem above, then run this command again"
}

# The last line of this file calls `main`, so an incomplete download does nothing.
main() {
    kind=''
    case ${1-} in
        --tarball) kind=tarball; shift ;;
        --client)
            case $#:${2-} in 2:[!-]*) ;; *) die "--client needs one folder, and no other argument (try --help)" ;; esac
            kind=client client_folder=$2
            shift 2
            ;;
        -h | --help) usage; exit 0 ;;
    esac
    case ${1-} in
        '') ;;
        join) [ "$#" -ge 2 ] || die "join: the address of a control node is missing (try --help)" ;;
        init) ;;
        *) die "unknown argument '$1' (try --help)" ;;
    esac
    url=${RING_INSTALL_URL:-$url}
    url=${url%/}
    public_key=${RING_INSTALL_KEY:-$public_key}
    system=$(uname -s)
    check_host
    if [ "$#" -gt 0 ]; then
        [ "$system" = Linux ] || die "$1: a node needs Linux. To install only the command line, omit $1"
        # A joining host gets the key from the cluster.
        [ "$1" != join ] || unset RING_SECRET_KEY
        read_service_environment
        check_not_joined
    fi

    trap finish EXIT
    trap 'exit 129' HUP
    trap 'exit 130' INT
    trap 'exit 143' TERM
    old_version=$(ring --version 2>/dev/null || true)
    work=$(mktemp -d "${TMPDIR:-/tmp}/ring-install.XXXXXX")
    if [ "$kind" = client ]; then
        install_client "$client_folder"
        say "The command line of $("$ring" --version) is installed as $ring."
        return
    elif [ "$system" = Darwin ]; then
        install_macos_client
        say "The command line of $("$ring" --version) is installed. Connect it to a cluster with: ring login --host ADDRESS"
        return
    fi
    # An upgrade keeps the kind of the installation. Otherwise, the host would have two programs.
    if [ -z "$kind" ] && has apt-get && { [ "$(package_status)" = installed ] || [ ! -e /usr/local/bin/ring ]; }; then
        install_package
    elif [ "$(package_status)" = installed ]; then
        die "ring is installed as a package: remove it first with apt-get remove ring, or omit --tarball"
    else
        install_tarball
    fi
    new_version=$("$ring" --version)
    say "$new_version is installed."
    describe_services "$old_version" "$new_version"
    describe_docker
    has nft || [ -x /usr/sbin/nft ] || say "The cluster network needs the program nft: install the package nftables."
    if [ "$#" -gt 0 ]; then set_up "$@"; fi
}

main "$@"
