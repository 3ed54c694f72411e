#!/usr/bin/env bash
# Builds squall-server with profile-guided optimisation: builds an instrumented server, runs
# `squall-bench train` on it, and builds the server again with the counts.
#
#   packaging/pgo.sh                    for this machine; the result is target/pgo/squall-server
#   packaging/pgo.sh COMMAND TARGET     with another command of cargo, such as `zigbuild`, for a target whose programs run here
#
# Needs Linux, two cores, and `rustup component add llvm-tools`.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() { sed -n '2,/^set /s/^# \?//p' packaging/pgo.sh; }
case ${1:-} in -h | --help) usage; exit ;; esac
[ $# = 0 ] || [ $# = 2 ] || { usage >&2; exit 2; }
command=${1:-build}
target=${2:-$(rustc --print host-tuple)}
profdata=$(rustc --print target-libdir)/../bin/llvm-profdata
[ -x "$profdata" ] || { echo "there is no llvm-profdata; install it with: rustup component add llvm-tools" >&2; exit 1; }
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/pgo")
server=$work/build/$target/release/squall-server

# With `--target`, the flags do not reach build scripts and macros. In this form a flag may contain spaces.
build() {
    local IFS=$'\x1f'
    CARGO_ENCODED_RUSTFLAGS="$*" cargo "$command" --release --target "$target" --target-dir "$work/build" --bin squall-server
}

echo "== the instrumented server"
instrumentation=("-Cprofile-generate=$work/prof")
# Zig's linker refuses an argument that the instrumentation needs.
[ $# = 0 ] || instrumentation+=(-Clinker=cc)
build "${instrumentation[@]}"

echo "== training"
rm -rf "$work/prof"
cargo run --release -p squall-bench -- train "$server"
# Without `--sparse`, functions that have not run would be optimised for size.
"$profdata" merge --sparse --output "$work/squall-server.profdata" "$work/prof"

echo "== the optimised server"
build "-Cprofile-use=$work/squall-server.profdata"
install "$server" "$work"
echo "$work/squall-server"
