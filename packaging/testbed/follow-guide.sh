#!/usr/bin/env bash
# Does what a new user does: installs a package into a fresh project, and runs `squall test` on the shop of
# docs/testing/suites.md. It fails unless that reports exactly the guide's two findings.
#
#   packaging/testbed/follow-guide.sh WHEEL [OPTION...]         with pytest; the options are those of `squall test`
#   packaging/testbed/follow-guide.sh NPM-PACKAGE [OPTION...]   with vitest; the package of a platform, beside squall-testbed
#
# The project is outside the checkout, and cargo's folder is not on its PATH. If root starts this script, the user is
# `nobody`. Needs Python with venv, or npm, and downloads the test runner and the client. It also has to work with the
# bash 3 and the tools of macOS.
set -euo pipefail
usage() { sed -n '2,/^set /s/^# \{0,1\}//p' "$0" >&2; exit 2; }
[ -f "${1:-}" ] || usage
checkout=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
package=$work/$(basename "$1")
cp "$1" "$package"
commands=$work/commands.tgz
[[ $1 != *.tgz ]] || cp "$(sed -E 's/-(linux|darwin)-[a-z0-9]+(-[^/]+)$/\2/' <<< "$1")" "$commands"
shift
# Only this platform has the simulator.
[ "$(uname -sm)" = "Linux x86_64" ] || set -- --mode direct "$@"
mkdir "$work/home" "$work/shop"
cd "$work/shop"

path_without_rust=$(tr : '\n' <<< "$PATH" | grep -v cargo | paste -s -d : -)
as_user=(env -u NODE_PATH -u PYTHONPATH "HOME=$work/home" "PATH=$work/venv/bin:$path_without_rust")
if [ "$(id -u)" = 0 ]; then
    chown -R nobody "$work"
    as_user=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups --no-new-privs "${as_user[@]}")
fi

# An installed package must need no download. Where it is permitted, the command gets only a loopback device of its own.
offline() {
    if command -v ip > /dev/null && unshare --net true 2> /dev/null; then
        unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$@"
    else
        "$@"
    fi
}

copy_from_guide() {
    sed -n "/^<!-- test: file $1 -->\$/,/^\`\`\`\$/p" "$checkout/docs/testing/suites.md" | sed '1,2d; $d' > "$1"
}

# expect_findings FUNCTION-WITH-THE-RACE FUNCTION-WITHOUT-THE-TTL COMMAND...
expect_findings() {
    local expected_lines=("race in $1:" "missing TTL in $2:" "2 findings ")
    local status=0
    local line
    shift 2
    offline "${as_user[@]}" "$@" 2>&1 | tee "$work/report" || status=$?
    [ "$status" = 1 ] || { echo "the exit status is $status, but findings should make it 1" >&2; exit 1; }
    for line in "${expected_lines[@]}"; do
        grep -q "^$line" "$work/report" || { echo "no line of the report begins with '$line'" >&2; exit 1; }
    done
}

case $package in
    *.whl)
        copy_from_guide shop.py
        copy_from_guide test_shop.py
        "${as_user[@]}" python3 -m venv "$work/venv"
        "${as_user[@]}" pip install --quiet "$package" pytest redis
        "${as_user[@]}" "$work/venv/bin/squall-server" --version
        expect_findings add_points log_in "$work/venv/bin/squall" test "$@" -- pytest
        ;;
    *.tgz)
        cp "$checkout"/packaging/testbed/shop/* .
        "${as_user[@]}" npm init --yes > /dev/null
        "${as_user[@]}" npm install --loglevel error --no-fund --no-audit --ignore-scripts "$commands" "$package" ioredis vitest
        "${as_user[@]}" node_modules/.bin/squall-server --version
        # Without `--no`, a package that lacks the command would make npx download a stranger's package of that name.
        expect_findings addPoints logIn npx --no -- squall test "$@" -- vitest run
        ;;
    *)
        echo "${package##*/} is neither a wheel (.whl) nor a package for npm (.tgz)" >&2
        exit 2
        ;;
esac
