#!/usr/bin/env bash
# Unpacks the files of a release outside the checkout, and runs the server, Sentinel, a scenario and a program from each.
#
#   packaging/smoke-test.sh FOLDER      the files of release.sh, or the programs of `cargo install`
#
# They have to name the commit of this checkout. Needs Python 3.
set -euo pipefail
files=$(realpath "$1")
commit=$(git -C "$(dirname "$0")" rev-parse HEAD | cut -c1-8)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat > client.py <<'PYTHON'
import socket, sys

with socket.socket(socket.AF_UNIX) as server:
    server.connect(sys.argv[1])
    server.sendall(b'EVAL "pcall(error) return redis.call(\'incrby\', KEYS[1], 42)" 1 a\r\nSAVE\r\nINFO server\r\nQUIT\r\n')
    print(server.makefile().read())
PYTHON

try_server() (
    "$1" --version | grep "sha=$commit"
    data=$(mktemp -d -p "$work")
    coproc { exec timeout 60 "$1" --port 0 --unixsocket "$data/socket" --dir "$data"; }
    trap 'kill $!; wait' EXIT
    grep -q 'Ready to accept' <&"${COPROC[0]}"
    python3 client.py "$data/socket" > replies
    grep -qx :42 replies
    grep -qx "redis_git_sha1:$commit" replies
    "$1" --check-rdb "$data/dump.rdb" > /dev/null
)

try_sentinel() (
    port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
    printf 'bind 127.0.0.1\nport %s\n' "$port" > sentinel.conf
    coproc { exec timeout 60 "$1" sentinel.conf --sentinel; }
    trap 'kill $!; wait' EXIT
    grep -q 'Ready to accept' <&"${COPROC[0]}"
    exec 3<> "/dev/tcp/127.0.0.1/$port"
    printf 'INFO server\r\nQUIT\r\n' >&3
    grep -q "^redis_git_sha1:$commit" <&3
)

try_testbed() {
    "$1" --version | grep "+$commit"
    "$1" run primary-partition --quiet
    if [ "$(uname -m)" = x86_64 ]; then
        # The program fails if it reaches no simulated server. It has to outlast the faults.
        "$1" run primary-partition --quiet --exec "python3 -c \"import socket, time; s = socket.create_connection(('a', 6379)); \
s.sendall(b'PING' + bytes([10])); assert s.recv(5) == b'+PONG'; time.sleep(30)\""
    fi
}

try_programs() {
    server=$(find "$1" -type f -name squall-server)
    try_server "$server"
    try_sentinel "$server"
    testbed=$(find "$1" -type f -name squall)
    [ -z "$testbed" ] || try_testbed "$testbed"
}

if [ ! -e "$files/SHA256SUMS" ]; then
    try_programs "$files"
    exit
fi
(cd "$files" && sha256sum --quiet --check SHA256SUMS)
debian=$(dpkg --print-architecture)
shopt -s nullglob
for file in "$files"/*{"$(uname -m)"-linux.tar.gz,"$debian".deb,"$debian".image.tar}; do
    echo "== ${file##*/}"
    root=$(mktemp -d -p "$work")
    case $file in
        *.tar.gz) tar -C "$root" -xzf "$file" ;;
        *.deb) dpkg-deb --extract "$file" "$root" ;;
        # The image has one layer.
        *.image.tar) tar -C "$root" -xf "$file" && tar -C "$root" -xf "$root"/*.tar ;;
    esac
    try_programs "$root"
done
