#!/usr/bin/env bash
# Installs the npm packages of all platforms as docs/install-reference.md says, with several package managers. It fails
# unless each of them gives a command that starts this platform's program, and passes on its arguments and its status.
#
# The programs are stand-ins, so it needs no build. It downloads the managers with npm, and Node.js with micromamba.
set -euo pipefail
scripts=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
micromamba create --quiet --yes --channel conda-forge --prefix "$work/node" 'nodejs>=26'
export PATH=$work/node/bin:$PATH
# In CI, Yarn would refuse to write the first lock file.
export YARN_ENABLE_IMMUTABLE_INSTALLS=false

mkdir "$work/programs"
for platform in x86_64-linux aarch64-linux aarch64-macos; do
    printf '#!/bin/sh\necho "%s got $1"\nexit 7\n' "$platform" | tee "$work/programs/squall-server" > "$work/programs/squall"
    "$scripts/language_packages.py" "$work/programs" "$platform" "$work/files"
done

write_manifest() {
    node -e '
        const manifest = { private: true, scripts: { try: "squall \"two words\"" }, devDependencies: {}, optionalDependencies: {} };
        for (const file of require("fs").readdirSync("../files").filter((name) => name.endsWith(".tgz"))) {
            const name = file.replace(/-\d.*/, "");
            manifest[name === "squall-testbed" ? "devDependencies" : "optionalDependencies"][name] = `file:../files/${file}`;
        }
        console.log(JSON.stringify(manifest));
    ' > package.json
}

# try_manager PACKAGE COMMAND
try_manager() {
    local folder
    local manager
    local said
    local status=0
    folder=$(mktemp -d "$work/manager.XXXXXX")
    manager=$folder/node_modules/.bin/$2
    npm install --loglevel error --no-fund --no-audit --prefix "$folder" "$1" > /dev/null
    cd "$(mktemp -d "$work/project.XXXXXX")"
    write_manifest
    said=$("$manager" install 2>&1) && said=$("$manager" run try 2>&1) || status=$?
    if [ "$status" != 7 ] || [[ $said != *"$(uname -m)-linux got two words"* ]]; then
        echo "$1 has ended with status $status: $said" >&2
        exit 1
    fi
    echo "$2 $("$manager" --version 2> /dev/null) installs the command"
}

try_manager npm@9 npm
try_manager npm@10 npm
try_manager npm@latest npm
try_manager pnpm@latest pnpm
try_manager yarn@1 yarn
try_manager @yarnpkg/cli-dist@latest yarn
