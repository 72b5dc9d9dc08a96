#!/usr/bin/env bash
# Fills a folder with conda-forge's build of RocksDB, for tools/rocksdb.sh. Says why, and fails, where that build cannot be had.
#
#     tools/rocksdb-package.sh VERSION FOLDER
#
# That build lacks the processor's checksum instructions, so only debug builds use it. All of it is linked statically: a binary
# does not depend on the folder.
set -euo pipefail
# shellcheck source=tools/programs.sh
. "$(dirname "$0")/programs.sh"
wanted=$1
dir=$2

version=11.8.1
# RocksDB needs a newer C++ library than Debian 12 has.
packages=("rocksdb=$version=h5280e37_1_default" "libstdcxx-devel_linux-64=14.4.0=ha5b54cb_107")
hashes="8fede0587dfe3c34d9de2c511440970501919d27f2f97b1f19a3e169078fa39b  librocksdb.a
dbbbf9936b4630a2f88c6bf3d30bd5a3aa3ef04cfce4b3b6c6adb4d2d8a1ce49  libstdc++.a"

give_up() {
    echo "No prebuilt RocksDB: $1." >&2
    exit 1
}
[ "$wanted" = "$version" ] || give_up "tools/rocksdb-package.sh pins version $version, but Cargo.lock needs $wanted"
[ "$(uname -m)" = x86_64 ] || give_up "it is pinned only for x86-64"
conda=$(find_conda) || give_up "it needs micromamba, mamba or conda"
links_with_mold || give_up "it needs the linker mold"
for library in snappy zstd z; do
    has_archive "$library" || give_up "it needs libsnappy-dev, libzstd-dev and zlib1g-dev"
done

echo "Fetching RocksDB $version from conda-forge, into $dir …" >&2
work=$(mktemp -d "$dir.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
CONDA_PKGS_DIRS=$work/packages timeout --foreground 180 "$conda" create --yes --no-deps --prefix "$work/prefix" \
    --override-channels --channel conda-forge "${packages[@]}" >log 2>&1 || give_up "$conda failed: $(tail -n 3 log)"
mkdir lib
cp prefix/lib/librocksdb.a prefix/lib/gcc/*/*/libstdc++.a lib
(cd lib && sha256sum --check --quiet <<<"$hashes" >&2) || give_up "the files differ from their pinned hashes"

# The crate links only -lrocksdb and -lstdc++. This linker script adds the libraries that our own build does without.
for library in snappy zstd z; do
    cp "$(g++ -print-file-name="lib$library.a")" lib
done
echo 'GROUP(libstdc++.a libsnappy.a libzstd.a libz.a)' >lib/libstdc++.so
# LZ4 comes from another crate, so only its symbols may be missing.
echo 'extern "C" void *rocksdb_options_create(); int main() { return !rocksdb_options_create(); }' >probe.cc
g++ -fuse-ld=mold -Wl,--warn-unresolved-symbols probe.cc -Llib -lrocksdb -o probe 2>log || give_up "it does not link: $(head -n 3 log)"
missing=$(awk '/undefined symbol/ && !/LZ4_/' log)
[ -z "$missing" ] || give_up "it does not link: ${missing%%$'\n'*}"
mv --no-target-directory lib "$dir"
