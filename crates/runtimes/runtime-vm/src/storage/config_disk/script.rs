//! Creates the setup script of a guest, and the two files with its environment.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;

use ring_guest::Mount;

/// Finds the configuration disk and runs its setup script. Only root can access the mount point.
pub(super) const BOOT: &str = "set -e; umask 077; mkdir -p /run/ring/seed; \
    mountpoint -q /run/ring/seed || mount -t vfat -o ro,umask=077 LABEL=CIDATA /run/ring/seed; \
    exec sh /run/ring/seed/ring-setup.sh";

/// Installs all files and mounts at each boot. All data is in memory, except for empty mount points. If a mount fails, the script
/// prints an error on the console and continues.
const SETUP_SCRIPT: &str = r#"#!/bin/sh
set -u
seed=/run/ring/seed
kept=/run/ring/kept
umask 077
mkdir -p "$kept/files" "$kept/shares"
# Users can pass through these directories, but cannot list them.
chmod 711 /run/ring "$kept" "$kept/files" "$kept/shares"

fail() {
    echo "ring: $1" >&2
    echo "ring: $1" 2>/dev/null >/dev/console || true
}

# Creates a mount point for a file.
point() {
    (umask 022; mkdir -p "$(dirname "$1")"; [ -e "$1" ] || : > "$1")
}

# Mounts a file at its destination, unless it is mounted.
show() {
    point "$2" && { mountpoint -q "$2" || mount --bind "$1" "$2"; } || fail "cannot mount $2"
}

# Mounts a share: tag, options, destination.
share() {
    (umask 022; mkdir -p "$3")
    mountpoint -q "$3" || mount -t virtiofs -o "$2" "$1" "$3" || fail "cannot mount the share $1 at $3"
}

# Mounts a path of a share: tag, options, path, destination.
part() {
    share "$1" "$2" "$kept/shares/$1"
    if [ -d "$kept/shares/$1/$3" ]; then (umask 022; mkdir -p "$4"); else point "$4"; fi
    mountpoint -q "$4" || mount --bind "$kept/shares/$1/$3" "$4" || fail "cannot mount $4"
}

if [ -s "$seed/ring-environment" ] || [ -s "$seed/ring-profile.sh" ]; then
    if [ ! -e "$kept/environment" ]; then
        { cat /etc/environment 2>/dev/null; echo; cat "$seed/ring-environment"; } > "$kept/environment"
        cat "$seed/ring-profile.sh" > "$kept/profile.sh"
        chmod 644 "$kept/environment" "$kept/profile.sh"
    fi
    show "$kept/environment" /etc/environment
    show "$kept/profile.sh" /etc/profile.d/ring.sh
fi
"#;

/// Returns the setup script for these mounts and files.
pub(super) fn setup(mounts: &[Mount], files: &[&str]) -> io::Result<String> {
    let mut text = SETUP_SCRIPT.to_owned();
    let mut mounts: Vec<&Mount> = mounts.iter().collect();
    // Parent directories are mounted first, so that no mount covers another one.
    mounts.sort_by_key(|mount| mount.destination.matches('/').count());
    for mount in mounts {
        let options = if mount.read_only { "ro" } else { "rw" };
        let (tag, destination) = (quote(&mount.tag)?, quote(&mount.destination)?);
        let _ = if mount.path.is_empty() {
            writeln!(text, "share {tag} {options} {destination}")
        } else {
            writeln!(text, "part {tag} {options} {} {destination}", quote(&mount.path)?)
        };
    }
    for (number, destination) in files.iter().enumerate() {
        let destination = quote(destination)?;
        let stored_path = format!("\"$kept/files/{number}\"");
        let _ = writeln!(
            text,
            "[ -e {stored_path} ] || {{ cat \"$seed/ring-file-{number}\" > {stored_path}; chmod 444 {stored_path}; }}"
        );
        let _ = writeln!(text, "show {stored_path} {destination}");
    }
    text.push_str("exit 0\n");
    Ok(text)
}

/// Formats the variables for `/etc/environment`, which PAM and systemd read. PAM truncates values at `#`, even in quotes, and
/// neither supports line breaks. Variables with such values are only in the profile.
pub(super) fn environment(all: &BTreeMap<String, String>) -> io::Result<String> {
    let mut text = String::new();
    for (name, value) in all {
        check_variable(name, value)?;
        if value.contains(['\n', '#']) {
            continue;
        }
        let _ = if value.contains('"') && !value.contains(['\'', '\\']) {
            // PAM keeps a backslash before a quote as a part of the value.
            writeln!(text, "{name}='{value}'")
        } else {
            writeln!(text, "{name}=\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
        };
    }
    Ok(text)
}

/// Formats the variables for shells, which support all values. Shells do not support names such as `discovery.type`.
pub(super) fn profile(all: &BTreeMap<String, String>) -> io::Result<String> {
    let mut text = String::new();
    for (name, value) in all {
        check_variable(name, value)?;
        if is_shell_name(name) {
            let _ = writeln!(text, "export {name}={}", quote(value)?);
        }
    }
    Ok(text)
}

fn is_shell_name(name: &str) -> bool {
    let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    name.bytes().all(word) && !name.starts_with(|first: char| first.is_ascii_digit()) && !name.is_empty()
}

/// Rejects variables that no file in the guest can represent. The message never contains the value.
fn check_variable(name: &str, value: &str) -> io::Result<()> {
    let special = |byte: u8| !byte.is_ascii_graphic() || b"=#\"'\\$`".contains(&byte);
    if name.is_empty() || name.bytes().any(special) {
        let message = format!("environment: disk images do not support the variable name '{name}'; remove or rename it");
        return Err(io::Error::other(message));
    }
    if value.contains('\0') {
        return Err(io::Error::other(format!("environment: the value of '{name}' contains a zero byte")));
    }
    if !is_shell_name(name) && value.contains(['\n', '#']) {
        let message = format!(
            "environment: '{name}' can only be in /etc/environment, which does not support '#' and line breaks; change the value, \
             or mount it as a secret"
        );
        return Err(io::Error::other(message));
    }
    Ok(())
}

/// Quotes a word for a shell.
fn quote(word: &str) -> io::Result<String> {
    if word.contains('\0') {
        return Err(io::Error::other("a path contains a zero byte"));
    }
    Ok(ring_types::shell_quote(word))
}
