#!/usr/bin/env bash
# Prints the licence texts of the libraries that packages are built from, which most of them require of a binary distribution.
#
#   packaging/licences.sh TARGET PACKAGE...
#
# The packages count as built for a release, with the feature `vendored-openssl`.
# It fails if it finds no text for a library. A target with musl needs Zig, which brings that library and two more.
set -euo pipefail
[ $# -ge 2 ] || { echo "usage: packaging/licences.sh TARGET PACKAGE..." >&2; exit 2; }
target=$1
shift
cd "$(dirname "$0")/.."

print_file() {
    printf '\n-- %s\n' "$1"
    cat "$1"
}

# Some crates name their licence in the manifest, and are published without its text.
print_standard_text() {
    local licence=$1
    local manifest=$2
    local authors
    authors=$(sed -n 's/^authors = \["\(.*\)"\]$/\1/p' "$manifest" | sed 's/", "/, /g')
    if [[ $licence =~ ^(MIT( OR |/))?Apache-2.0(( OR |/)MIT)?$ ]]; then
        print_file LICENSE-APACHE
    elif [ "$licence" = MIT ] && [ -n "$authors" ]; then
        printf '\n-- LICENSE-MIT\nMIT License\n\nCopyright (c) %s\n' "$authors"
        sed '1,/^Copyright/d' LICENSE-MIT
    else
        echo "found no text of the licence '$licence' for $manifest" >&2
        exit 1
    fi
}

echo "==== Rust's standard library: MIT OR Apache-2.0"
print_file LICENSE-APACHE
if [[ $target == *-musl ]]; then
    # Zig prints its folders as JSON or as ZON, depending on its version.
    zig_libraries=$({ python3 -m ziglang env || zig env || true; } 2> /dev/null | sed -n 's/.*lib_dir"\? *[:=] "\(.*\)",$/\1/p')
    [ -n "$zig_libraries" ] || { echo "musl's licence comes with Zig: pip install -r packaging/release-tools.txt" >&2; exit 1; }
    printf '\n==== musl: MIT\n'
    (cd "$zig_libraries/libc/musl" && print_file COPYRIGHT)
    # Zig replaces parts of musl by its own code, and supplies the unwinder for panics.
    printf "\n==== Zig's C library and compiler runtime: MIT\n"
    (cd "$zig_libraries/.." && print_file LICENSE)
    printf "\n==== LLVM's libunwind: Apache-2.0 WITH LLVM-exception\n"
    (cd "$zig_libraries/libunwind" && print_file LICENSE.TXT)
fi
# Build dependencies bring the C sources of Lua and OpenSSL. An empty line separates the trees of two packages.
cargo tree --quiet --locked --target "$target" "${@/#/--package=}" --features vendored-openssl \
    --edges normal,build --prefix none --format '{p}|{l}' |
    sed 's/ (\*)$//; s/ (proc-macro)//; /^squall-/d; /^$/d' | sort -u |
    while IFS='|' read -r crate licence; do
        printf '\n==== %s: %s\n' "$crate" "$licence"
        folders=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"${crate/ v/-}")
        # A tiny file is what remains of a symbolic link, and holds only a path such as ../LICENSE.
        # OpenSSL's folders `perl` hold tools of its build, of which nothing ends up in a program.
        files=$(find "${folders[0]}" -type f -size +40c -iregex '.*/\(licen[cs]e\|copying\|copyright\|notice\)[^/]*' \
            ! -name '*.rs' ! -path '*/perl/*' -printf '%P\n' | sort)
        if [ -z "$files" ]; then
            print_standard_text "$licence" "${folders[0]}/Cargo.toml"
        else
            (cd "${folders[0]}" && while read -r file; do print_file "$file"; done <<< "$files")
        fi
    done
