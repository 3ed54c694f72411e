#!/usr/bin/env bash
# Builds squall-server and squall, fully optimised, and installs both. Two calls of `cargo install` would compile the
# engine twice, because each selects other features of its libraries.
#
#   packaging/install.sh [FOLDER]       the default folder is that of `cargo install`, usually ~/.cargo/bin
#
# Needs a C compiler, make, pkg-config and OpenSSL's headers (Debian: apt install gcc make pkg-config libssl-dev).
set -euo pipefail

usage() { sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; }
case ${1:-} in -h | --help) usage; exit ;; -*) usage >&2; exit 2 ;; esac
[ $# -le 1 ] || { usage >&2; exit 2; }

# A folder that cannot be used has to be refused before the long build.
folder=${1:-${CARGO_INSTALL_ROOT:-${CARGO_HOME:-$HOME/.cargo}}/bin}
mkdir -p "$folder"
[ -w "$folder" ] || { echo "$folder cannot be written; name another folder" >&2; exit 1; }
folder=$(cd "$folder" && pwd)

cd "$(dirname "$0")/.."
cargo build --locked --release --bin squall-server --bin squall
built=${CARGO_TARGET_DIR:-target}/release
install "$built/squall-server" "$built/squall" "$folder"
echo "installed squall-server and squall in $folder"
