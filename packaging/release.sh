#!/usr/bin/env bash
# Makes everything that a release consists of: the server and the testbed as static programs, Debian packages and container images;
# wheels and npm packages; all sources, bills of materials and checksums. Then it tries the files for this machine.
#
#   packaging/release.sh [FOLDER]       all of it; the default folder is target/release-files
#   TARGETS=x86_64 packaging/release.sh one architecture (x86_64, aarch64)
#
# MACOS_PROGRAMS may name a folder with both programs, built from this commit on a Mac with an ARM processor, with the
# feature `vendored-openssl`. They become a wheel and an npm package, too.
#
# Needs Python 3 with venv, npm, dpkg-deb, rustup's targets for musl, and `pip install -r packaging/release-tools.txt`.
# The programs contain their own copy of OpenSSL, whose build needs Perl and make.
# Images are made where `buildah` is installed, bills of materials where `cargo cyclonedx` is.
set -euo pipefail
cd "$(dirname "$0")/.."

out=$(realpath -m "${1:-target/release-files}")
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)
packaging=$PWD/packaging
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

git diff --quiet HEAD || { echo "the programs name their commit: commit your changes first" >&2; exit 1; }
SQUALL_COMMIT=$(git rev-parse HEAD)
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export SQUALL_COMMIT CARGO_TARGET_DIR
# The files of a release name their commit, whatever version the caller's environment gives to other builds.
unset SQUALL_VERSION
# Always the same folder, so that a second run compiles only what has changed.
sources=$CARGO_TARGET_DIR/static-sources
rm -rf "$sources" "$sources.madsim"
packaging/testbed/static-sources.sh "$sources"

has_plain_bom=no
for architecture in ${TARGETS:-x86_64 aarch64}; do
    target=$architecture-unknown-linux-musl
    # Debian's name
    case $architecture in x86_64) debian=amd64 ;; aarch64) debian=arm64 ;; esac
    echo "== $target"
    # This comes first, so that a missing text is reported before the long build.
    licences=$work/THIRD-PARTY-LICENSES
    packaging/licences.sh "$target" squall-server > "$licences"

    binaries=$CARGO_TARGET_DIR/$target/release
    (cd "$sources" && cargo zigbuild --release --target "$target" --features vendored-openssl --bin squall --bin squall-server)
    packaging/testbed/pack.sh "$binaries" "$architecture" "$out"

    name=squall-$version-$architecture-linux
    install -D -t "$work/$name" "$binaries/squall-server"
    install -m 644 -t "$work/$name" LICENSE-MIT LICENSE-APACHE "$licences" packaging/squall.conf packaging/squall.service
    tar -C "$work" --owner=0 --group=0 -czf "$out/$name.tar.gz" "$name"

    root=$work/deb-$debian
    install -D -t "$root/usr/bin" "$binaries/squall-server"
    ln -s squall-server "$root/usr/bin/squall-sentinel"
    install -D -m 644 -t "$root/etc/squall" packaging/squall.conf
    install -D -m 644 -t "$root/lib/systemd/system" packaging/squall.service
    install -D -m 644 -t "$root/usr/share/doc/squall" packaging/debian/copyright "$licences"
    install -m 644 packaging/prometheus/squall.rules.yml packaging/grafana/squall.json "$root/usr/share/doc/squall"
    install -D -m 755 -t "$root/DEBIAN" packaging/debian/postinst packaging/debian/prerm packaging/debian/postrm
    install -m 644 -t "$root/DEBIAN" packaging/debian/conffiles
    # Debian sorts 0.5.0~rc.1 before 0.5.0, but 0.5.0-rc.1 after it.
    sed "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$debian/" packaging/debian/control > "$root/DEBIAN/control"
    echo "Installed-Size: $(du -sk --apparent-size "$root" | cut -f1)" >> "$root/DEBIAN/control"
    dpkg-deb --root-owner-group --build "$root" "$out/squall_${version}_$debian.deb"

    if command -v buildah > /dev/null; then
        context=$work/image-$debian
        install -D -t "$context/root/usr/local/bin" "$binaries/squall-server"
        install -D -m 644 -t "$context/root/usr/share/doc/squall" LICENSE-MIT LICENSE-APACHE "$licences"
        install -d -m 1777 "$context/root/data"
        buildah build --quiet --format docker --platform "linux/$debian" --tag "squall:$version-$debian" \
            --file "$packaging/Containerfile" "$context"
        image=$out/squall-$version-$debian.image.tar
        # `buildah` adds to no existing archive.
        rm -f "$image"
        buildah push --quiet "squall:$version-$debian" "docker-archive:$image:squall:$version"
    fi

    if cargo cyclonedx --version > /dev/null 2>&1; then
        (cd "$sources" && cargo cyclonedx --quiet --format json --target "$target" --features vendored-openssl --override-filename bom)
        # It names each local crate by its absolute path.
        sed "s|$CARGO_TARGET_DIR||g" "$sources/engine/server/bom.json" > "$out/$name.bom.json"
        sed "s|$CARGO_TARGET_DIR||g" "$sources/scenarios/bom.json" > "$out/${name/squall/squall-testbed}.bom.json"
        # Users' scripts may fetch the server's bill by the name without an architecture. That is the bill for this
        # machine's architecture, or the first one if this machine's is not built.
        if [ "$architecture" = "$(uname -m)" ] || [ "$has_plain_bom" = no ]; then
            cp "$out/$name.bom.json" "$out/squall-$version-bom.json"
            has_plain_bom=yes
        fi
    fi
done

if [ -n "${MACOS_PROGRAMS:-}" ]; then
    licences=$work/THIRD-PARTY-LICENSES
    packaging/licences.sh aarch64-apple-darwin squall-scenarios squall-server > "$licences"
    packaging/testbed/language_packages.py --licences "$licences" "$MACOS_PROGRAMS" aarch64-macos "$out"
fi

packaging/crates.sh "$out"

(cd "$out" && sha256sum -- *[!S] > SHA256SUMS)
if [ -e "$out/squall-$version-$(uname -m)-linux.tar.gz" ]; then
    packaging/smoke-test.sh "$out"
fi
ls -lh "$out"
