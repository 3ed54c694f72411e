#!/usr/bin/env bash
# Packs the testbed as an archive, a wheel, an npm package, a Debian package and, where `buildah` is installed, an image.
# Each has squall-server beside `squall`, where `squall real` finds it. The programs must be the static ones of release.sh,
# because the packages depend on no library.
#
#   packaging/testbed/pack.sh FOLDER-OF-THE-PROGRAMS x86_64|aarch64 FOLDER
set -euo pipefail
built=$(realpath "$1")
programs=("$built"/{squall,squall-server})
architecture=$2
out=$(realpath "$3")
cd "$(dirname "$0")/../.."

version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)
case $architecture in x86_64) debian=amd64 ;; aarch64) debian=arm64 ;; esac
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

licences=$work/THIRD-PARTY-LICENSES
packaging/licences.sh "$architecture-unknown-linux-musl" squall-scenarios squall-server > "$licences"

name=squall-testbed-$version-$architecture-linux
install -D -t "$work/$name" "${programs[@]}"
install -m 644 -t "$work/$name" LICENSE-MIT LICENSE-APACHE "$licences" docs/testing/scenario.schema.json
tar -C "$work" --owner=0 --group=0 -czf "$out/$name.tar.gz" "$name"

packaging/testbed/language_packages.py --licences "$licences" "$built" "$architecture-linux" "$out"

# /usr/bin/squall-server belongs to the server's package, which starts a service.
install -D -t "$work/deb/usr/lib/squall-testbed" "${programs[@]}"
install -d "$work/deb/usr/bin" "$work/deb/DEBIAN"
ln -s ../lib/squall-testbed/squall "$work/deb/usr/bin/squall"
install -D -m 644 -t "$work/deb/usr/share/doc/squall-testbed" packaging/debian/copyright "$licences" docs/testing/*
# Debian sorts 0.5.0~rc.1 before 0.5.0, but 0.5.0-rc.1 after it.
sed "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$debian/" packaging/testbed/control > "$work/deb/DEBIAN/control"
echo "Installed-Size: $(du -sk --apparent-size "$work/deb" | cut -f1)" >> "$work/deb/DEBIAN/control"
dpkg-deb --root-owner-group -Zgzip --build "$work/deb" "$out/squall-testbed_${version}_$debian.deb"

if command -v buildah > /dev/null; then
    install -D -t "$work/image/root/usr/local/bin" "${programs[@]}"
    install -D -m 644 -t "$work/image/root/usr/share/doc/squall-testbed" LICENSE-MIT LICENSE-APACHE "$licences"
    install -d -m 1777 "$work/image/root/"{tmp,work}
    buildah build --quiet --format docker --platform "linux/$debian" --tag "squall-testbed:$version-$debian" \
        --file "$PWD/packaging/testbed/Containerfile" "$work/image"
    image=$out/squall-testbed-$version-$debian.image.tar
    rm -f "$image"
    buildah push --quiet "squall-testbed:$version-$debian" "docker-archive:$image:squall-testbed:$version"
fi
