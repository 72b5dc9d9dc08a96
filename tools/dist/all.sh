#!/usr/bin/env bash
# Writes everything that a release publishes to a folder, in place of earlier packages: tools/dist/all.sh BINARY OUT. `make dist`
# passes the release build. docs/install.md lists the files. Each package stays in target/dist-steps until its inputs change.
set -euo pipefail
umask 022
fail() {
    echo "tools/dist/all.sh: $*" >&2
    exit 2
}
[ $# = 2 ] || fail "usage: tools/dist/all.sh BINARY OUT"
[ -x "$1" ] || fail "$1 is not a program; run \`make build\`"
[ ! -e "$2" ] || [ -z "$(find "$2/" -mindepth 1 ! -name 'roomkeeper[-_]*' ! -name SHA256SUMS -print -quit)" ] ||
    fail "$2 holds other files than packages; name a new folder"
binary=$(realpath "$1")
destination=$(realpath -m "$2")
cd "$(dirname "$0")/../.."
tools/setup.sh dist

read -r _ version _ commit _ < <("$binary" --version)
grep -qxF "version = \"$version\"" Cargo.toml || fail "$1 has the version $version, unlike Cargo.toml; run \`make build\`"
tools/version.py --check
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

steps=$PWD/target/dist-steps
source tools/steps.sh
name=roomkeeper-$version-linux-$(uname -m)
tree=$steps/tree/$name
# Packages contain these facts besides their files.
facts=("$name" "$SOURCE_DATE_EPOCH")

# archive PARENT FOLDER: the same files give the same bytes.
archive() {
    tar --create --dereference --directory "$1" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=go=u-w "$2" | gzip -n
}

make_tree() {
    tools/sbom.py "$binary" >"$out/$name.cdx.json"
    tools/dist/tree.sh "$binary" "$out/$name.cdx.json" "$tree"
}

pack_tarball() {
    cp "$steps/tree/$name.cdx.json" "$out"
    archive "$steps/tree" "$name" >"$out/$name.tar.gz"
}

pack_deb() {
    tools/dist/deb.sh "$tree" "$version" "$out"
}

pack_image() {
    local sudo=()
    [ "$(id -u)" = 0 ] || sudo=(sudo --preserve-env=SOURCE_DATE_EPOCH)
    "${sudo[@]}" tools/dist/image.sh "$tree" "$version" "${commit%,}" >"$out/$name.oci.tar"
}

pack_chart() {
    archive deploy/helm roomkeeper >"$out/roomkeeper-chart-$version.tgz"
}

pack_npm() {
    tools/dist/npm.sh "$out"
}

pack_wheel() {
    tools/dist/wheel.sh "$out"
}

step tree "$binary" tools/{sbom.py,dist/tree.sh,dist/notices.py} Cargo.lock '*Cargo.toml' LICENSE README.md docs \
    clients/console/dist/licenses.json crates/sandbox/src/typescript deploy/{roomkeeper.service,roomkeeper.sysusers,prometheus,grafana} -- make_tree "$name"
step tarball "$steps/tree" tools/dist/all.sh -- pack_tarball "${facts[@]}"
step deb "$tree" tools/dist/deb.sh deploy/debian -- pack_deb "${facts[@]}" "${DEBFULLNAME:-}" "${DEBEMAIL:-}"
step image "$tree" tools/dist/image.sh deploy/Dockerfile -- pack_image "${facts[@]}"
step chart deploy/{helm,prometheus} tools/dist/all.sh -- pack_chart "${facts[@]}"
step npm clients/{typescript,react,ui,app,ai,backend} package{,-lock}.json clients/tsconfig.base.json tools/dist/npm.sh -- pack_npm
step wheel clients/python tools/{python,dist/wheel}.sh -- pack_wheel "${facts[@]}"

# The checksums are last, so a folder that has them is complete.
mkdir -p "$destination"
rm -f "$destination"/SHA256SUMS "$destination"/roomkeeper[-_]*
cp "$steps"/{tarball,deb,image,chart,npm,wheel}/* "$destination"
(cd "$destination" && sha256sum -- *) >"$steps/SHA256SUMS"
mv "$steps/SHA256SUMS" "$destination"
du -h "$destination"/*
