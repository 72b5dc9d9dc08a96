#!/usr/bin/env bash
# Prints the path of a release's debug binary. The first call builds it from git's history, into the build cache.
#
#     tools/release-binary.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$(git rev-parse --verify --quiet "${1:?usage: release-binary.sh COMMIT}^{commit}") || {
    echo "release-binary.sh: this clone has no commit $1; if it is shallow, run git fetch --unshallow" >&2
    exit 1
}
releases=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}/releases
binary=$releases/${commit:0:7}/roomkeeper
if [ ! -x "$binary" ]; then
    mkdir -p "$releases"
    exec 9>"$releases/lock"
    flock 9
fi
if [ ! -x "$binary" ]; then
    echo "Building release ${commit:0:7} once, for the tests of upgrades, which takes several minutes …" >&2
    tools/setup.sh >&2
    ROCKSDB_LIB_DIR=$(tools/rocksdb.sh --debug)
    export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1 CARGO_TARGET_DIR="$releases/target" CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
    rm -rf "$releases/source"
    mkdir "$releases/source"
    # --touch: cargo would take files with the commit's time for those of the release that it built last.
    git archive "$commit" | tar --extract --touch --directory "$releases/source"
    (cd "$releases/source" && cargo build --locked --bin roomkeeper) >&2
    install -D "$releases/target/debug/roomkeeper" "$binary.part"
    mv "$binary.part" "$binary"
fi
echo "$binary"
