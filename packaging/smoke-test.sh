#!/usr/bin/env bash
# Unpacks the files of a release outside the checkout, and runs the server, TLS, Sentinel, a scenario and a program from each.
# It also installs the wheel and the npm package, and follows the guide to `squall test` with them.
#
#   packaging/smoke-test.sh FOLDER                  the files of release.sh, or the programs of `cargo install`
#   packaging/smoke-test.sh FOLDER ARCHITECTURE     programs of another architecture, which an emulator runs
#
# They have to name the commit of this checkout, or SQUALL_COMMIT. Needs Python 3 and openssl, and for a release also venv and npm.
set -euo pipefail
files=$(realpath "$1")
architecture=${2:-$(uname -m)}
packaging=$(realpath "$(dirname "$0")")
commit=${SQUALL_COMMIT:-$(git -C "$packaging" rev-parse HEAD)}
commit=${commit:0:8}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat > client.py <<'PYTHON'
import socket, sys

with socket.socket(socket.AF_UNIX) as server:
    server.connect(sys.argv[1])
    server.sendall(b'EVAL "return \'remainder \' .. ARGV[1] % 0.1" 0 1\r\n')
    server.sendall(b'EVAL "pcall(error) return redis.call(\'incrby\', KEYS[1], 42)" 1 a\r\nSAVE\r\nINFO server\r\nQUIT\r\n')
    print(server.makefile().read())
PYTHON

cat > tls_client.py <<'PYTHON'
import socket, ssl, sys

tls = ssl.create_default_context(cafile="tls.crt")
tls.load_cert_chain("tls.crt", "tls.key")
with tls.wrap_socket(socket.create_connection(("127.0.0.1", int(sys.argv[1]))), server_hostname="squall") as server:
    server.sendall(b"PING\r\n")
    assert server.makefile().readline() == "+PONG\n"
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
    # A compiler that fuses floating-point operations, as those for ARM like to do, gives another remainder.
    grep -qx 'remainder 0' replies
    "$1" --check-rdb "$data/dump.rdb" > /dev/null
)

free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }

# A release contains its own copy of OpenSSL, while all other tests run with the system's.
try_tls() (
    port=$(free_port)
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=squall -keyout tls.key -out tls.crt 2> /dev/null
    coproc { exec timeout 60 "$1" --bind 127.0.0.1 --port 0 --save '' --tls-port "$port" \
        --tls-cert-file tls.crt --tls-key-file tls.key --tls-ca-cert-file tls.crt; }
    trap 'kill $!; wait' EXIT
    grep -q 'Ready to accept' <&"${COPROC[0]}"
    python3 tls_client.py "$port"
)

try_sentinel() (
    port=$(free_port)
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
    if [ "$architecture" = x86_64 ]; then
        # The program fails if it reaches no simulated server. It has to outlast the faults.
        "$1" run primary-partition --quiet --exec "python3 -c \"import socket, time; s = socket.create_connection(('a', 6379)); \
s.sendall(b'PING' + bytes([10])); assert s.recv(5) == b'+PONG'; time.sleep(30)\""
    fi
}

try_programs() {
    server=$(find "$1" -type f -name squall-server)
    try_server "$server"
    try_tls "$server"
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

# npm's name
case $(uname -m) in x86_64) cpu=x64 ;; aarch64) cpu=arm64 ;; esac
for file in "$files"/*{linux*_"$(uname -m)".whl,-linux-"$cpu"-*.tgz}; do
    echo "== ${file##*/}"
    "$packaging/testbed/follow-guide.sh" "$file"
done
