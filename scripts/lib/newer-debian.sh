# Unpacks programs of a newer Debian suite into the cache. A script defines these names, sources this file and calls `main "$@"`:
#
#   name           the folder in ~/.cache/ring-tests
#   packages       the Debian packages
#   programs       the programs in them; FILE:NAME renames one
#   check FOLDER   ends the script if the unpacked programs do not start or are too old
#
# shellcheck shell=bash disable=SC2154
set -euo pipefail

unavailable=77
suite=forky
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
prefix=$(realpath -m "${XDG_CACHE_HOME:-$HOME/.cache}/ring-tests/$name")
# The programs contain the absolute path of their libraries, so a moved cache needs a new installation.
stamp="$(cat "$0" "${BASH_SOURCE[0]}" | cksum) $prefix"

say() { printf 'install-%s: %s\n' "$name" "$*" >&2; }
die() { say "error: $*"; exit 1; }
give_up() { say "$*"; exit "$unavailable"; }

is_installed() { [ "$(cat "$prefix/bin/../stamp" 2>/dev/null)" = "$stamp" ]; }

# Prints the first Debian mirror in the sources of the system. Before its first update, apt knows only the suite of each source.
# shellcheck disable=SC2016 # apt expands the field.
find_mirror() {
    local query=(apt-get indextargets --format '$(REPO_URI)' 'Identifier: Packages' 'Component: main')
    {
        "${query[@]}" 'Origin: Debian' 'Label: Debian'
        (. /etc/os-release && [ "$ID" = debian ] && "${query[@]}" --no-release-info "Release: ${VERSION_CODENAME:-}") || true
    } | sed -n 1p
}

# Keeps the proxies and credentials of the system, but not its state, its preferences and the hooks that update its caches.
configure_apt() {
    mkdir -p "$work"/{lists/partial,cache/archives/partial,empty,debs}
    touch "$work/status"
    printf 'deb [signed-by=%s] %s %s main\n' "$keyring" "$1" "$suite" >"$work/sources.list"
    cat >"$work/apt.conf" <<END
#clear APT::Update;
#clear APT::Default-Release;
#clear APT::Architectures;
#clear Acquire::IndexTargets::deb::DEP-11;
Dir::Etc { SourceList "$work/sources.list"; SourceParts "$work/empty"; Preferences "$work/none"; PreferencesParts "$work/empty"; };
Dir::State "$work";
Dir::State { Lists "$work/lists"; status "$work/status"; };
Dir::Cache "$work/cache";
Dir::Cache { pkgcache "pkgcache.bin"; srcpkgcache ""; };
APT::Install-Recommends "false";
APT::Get::AllowUnauthenticated "false";
Acquire { AllowInsecureRepositories "false"; Languages "none"; Retries "2"; };
END
}

private_apt() {
    apt-get -q -c "$work/apt.conf" "$@" >"$work/apt.log" 2>&1 && return
    tail -n 5 "$work/apt.log" >&2
    give_up "cannot get verified packages of Debian $suite from the apt mirror"
}

# Of the dependencies, only the libraries are necessary. iptables must be that of the system, because ring and the tests use it too.
download() {
    local libraries
    private_apt update --error-on=any
    private_apt install --simulate "${packages[@]}"
    mapfile -t libraries < <(awk '$1 == "Inst" && $2 ~ /^lib/ { print $2 }' "$work/apt.log")
    cd "$work/debs"
    private_apt download "${packages[@]}" "${libraries[@]}"
    cd "$prefix"
}

# take PROGRAM NAME: copies a program from the unpacked packages.
take() {
    local file
    file=$(find "$work/root/usr" -type f -executable -name "$1" -print -quit)
    [ -n "$file" ] || die "the packages of $suite contain no $1: update the lists in $0"
    cp "$file" "$new/bin/$2"
}

# The programs need the glibc of their suite. A wrapper cannot select it, because runc and dockerd execute themselves again.
unpack() {
    local file program loader
    for file in "$work"/debs/*.deb; do dpkg-deb --extract "$file" "$work/root"; done
    mkdir "$new/bin"
    file=$(find "$work/root/usr/lib" -name libc.so.6 -print -quit)
    mv "$(dirname "$file")" "$new/lib"
    for program in "${programs[@]}"; do
        take "${program%:*}" "${program#*:}"
        file=$new/bin/${program#*:}
        # A static program has no loader.
        loader=$(patchelf --print-interpreter "$file" 2>/dev/null) || continue
        # Unlike RUNPATH, RPATH also applies to the libraries of libraries.
        patchelf --force-rpath --set-rpath "$new/lib" "$file"
        patchelf --set-interpreter "$new/lib/$(basename "$loader")" "$file"
    done
}

# Each installation has its own folder. The link `bin` changes last, so it never names an incomplete one.
install_programs() {
    local mirror
    command -v apt-get >/dev/null 2>&1 || give_up "this system has no apt"
    command -v patchelf >/dev/null 2>&1 || give_up "patchelf is missing (scripts/setup --tests installs it)"
    [ -r "$keyring" ] || give_up "$keyring is missing: install debian-archive-keyring"
    mirror=$(find_mirror)
    [ -n "$mirror" ] || give_up "the apt sources name no Debian mirror"
    new=$(mktemp -d "$prefix/files.XXXXXX")
    work=$new/work
    trap 'if [ "$prefix/bin" -ef "$new/bin" ]; then rm -rf "$work"; else rm -rf "$new"; fi' EXIT
    chmod 755 "$new"
    configure_apt "$mirror"
    download
    unpack
    check "$new/bin"
    printf '%s\n' "$stamp" >"$new/stamp"
    ln -s "$new/bin" "$work/link"
    mv -T "$work/link" "$prefix/bin"
    find "$prefix" -maxdepth 1 -name 'files.*' ! -samefile "$new" -exec rm -rf {} +
}

main() {
    case "${1-}" in
        '') ;;
        -h | --help) sed -n '2,7s/^# \{0,1\}//p' "$0"; exit 0 ;;
        *) die "unknown argument '$1' (try --help)" ;;
    esac
    if ! is_installed; then
        mkdir -p "$prefix"
        # All clones share the cache, so another run can finish the installation while this one waits.
        exec 9>"$prefix/lock"
        flock 9
        is_installed || install_programs
    fi
    printf '%s\n' "$prefix/bin"
}
