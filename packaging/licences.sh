#!/usr/bin/env bash
# Prints the licence texts of the libraries that packages are built from, which most of them require of a binary distribution.
#
#   packaging/licences.sh TARGET PACKAGE...
set -euo pipefail
[ $# -ge 2 ] || { echo "usage: packaging/licences.sh TARGET PACKAGE..." >&2; exit 2; }
target=$1
shift
cd "$(dirname "$0")/.."

echo "The program also contains Rust's standard library (MIT or Apache-2.0)."
if [[ $target == *-musl ]]; then
    echo "It is linked with musl (MIT, Copyright Rich Felker et al.)."
fi
# Build dependencies bring the C sources of Lua.
cargo tree --quiet --locked --target "$target" "${@/#/--package=}" --edges normal,build --prefix none --format '{p}|{l}' |
    sed 's/ (\*)$//; s/ (proc-macro)//; /^squall-/d' | sort -u |
    while IFS='|' read -r crate licence; do
        printf '\n==== %s: %s\n' "$crate" "$licence"
        folders=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"${crate/ v/-}")
        cd "${folders[0]}"
        find . -type f -iregex '.*/\(licen[cs]e\|copying\|copyright\|notice\)[^/]*' ! -name '*.rs' | sort | while read -r file; do
            printf '\n-- %s\n' "${file#./}"
            cat "$file"
        done
    done
