#!/usr/bin/env bash
# Writes everything that a release publishes to a folder, in place of earlier packages: scripts/dist/all.sh BINARY OUT. `make dist`
# passes the release build. docs/install.md lists the files.
set -euo pipefail
umask 022
fail() {
    echo "scripts/dist/all.sh: $*" >&2
    exit 2
}
[ $# = 2 ] || fail "usage: scripts/dist/all.sh BINARY OUT"
[ -x "$1" ] || fail "$1 is not a program; run \`make build\`"
[ ! -e "$2" ] || [ -z "$(find "$2/" -mindepth 1 ! -name 'roomkeeper[-_]*' ! -name SHA256SUMS -print -quit)" ] ||
    fail "$2 holds other files than packages; name a new folder"
binary=$(realpath "$1")
destination=$(realpath -m "$2")
cd "$(dirname "$0")/../.."
scripts/setup.sh dist

read -r _ version _ commit _ < <("$binary" --version)
for file in clients/*/package.json clients/python/pyproject.toml deploy/helm/roomkeeper/Chart.yaml deploy/compose.yaml; do
    grep -qF -e "\"version\": \"$version\"" -e "version = \"$version\"" -e "appVersion: \"$version\"" -e "roomkeeper:$version" "$file" ||
        fail "$file does not name the binary's version, $version"
done
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
out=$work/out
name=roomkeeper-$version-linux-$(uname -m)
mkdir "$out"

# archive PARENT FOLDER: the same files give the same bytes.
archive() {
    tar --create --directory "$1" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=go=u-w "$2" | gzip -n
}

echo "Packing the tarball …"
scripts/sbom.py "$binary" >"$out/$name.cdx.json"
scripts/dist/tree.sh "$binary" "$out/$name.cdx.json" "$work/$name"
archive "$work" "$name" >"$out/$name.tar.gz"

echo "Packing the Debian package …"
scripts/dist/deb.sh "$work/$name" "$version" "$out"

echo "Building the image …"
sudo=()
[ "$(id -u)" = 0 ] || sudo=(sudo --preserve-env=SOURCE_DATE_EPOCH)
"${sudo[@]}" scripts/dist/image.sh "$work/$name" "$version" "${commit%,}" >"$out/$name.oci.tar"

echo "Packing the Helm chart, the npm packages and the wheel …"
archive deploy/helm roomkeeper >"$out/roomkeeper-chart-$version.tgz"
scripts/dist/npm.sh "$out" >/dev/null
scripts/dist/wheel.sh "$out"

(cd "$out" && sha256sum -- *) >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$out"
mkdir -p "$destination"
rm -f "$destination"/roomkeeper[-_]*
mv "$out"/* "$destination"
du -h "$destination"/*
