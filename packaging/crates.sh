#!/usr/bin/env bash
# Makes squall-VERSION-crates.tar.gz: the sources of the server, the testbed and all their libraries, to install without a network.
# The sources of OpenSSL are among them, but only the feature `vendored-openssl` uses them in place of the system's library.
#
#   packaging/crates.sh [FOLDER]        the default folder is target/release-files
set -euo pipefail
cd "$(dirname "$0")/.."

out=$(realpath -m "${1:-target/release-files}")
name=squall-$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)-crates
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The crates as they would be published.
internal=(--exclude squall-bench --exclude squall-fuzz --exclude squall-oracle --exclude squall-testkit)
CARGO_TARGET_DIR=$work cargo package --quiet --workspace "${internal[@]}" --no-verify --allow-dirty
mkdir -p "$work/$name/.cargo" "$work/$name/crates"
cargo vendor --quiet --locked --versioned-dirs "$work/$name/crates" > /dev/null
for crate in "$work"/package/*.crate; do
    tar -C "$work/$name/crates" -xzf "$crate"
    # cargo asks for this file in each folder. The archive's own checksum covers what is in it.
    printf '{"files":{}, "package":"%s"}' "$(sha256sum "$crate" | cut -d' ' -f1)" \
        > "$work/$name/crates/$(basename "$crate" .crate)/.cargo-checksum.json"
done
{
    echo '[source.crates-io]'
    echo 'replace-with = "crates"'
    echo
    echo '[source.crates]'
    echo 'directory = "crates"'
    echo
    # A crate has neither the flags of the checkout nor its profile.
    cat .cargo/config.toml
    echo
    sed -n '/^\[profile.release/,$p' Cargo.toml
} > "$work/$name/.cargo/config.toml"
tar -C "$work" --owner=0 --group=0 -czf "$out/$name.tar.gz" "$name"
