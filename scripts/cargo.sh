#!/usr/bin/env bash
# cargo with the shared build cache: RocksDB built once, and one target folder for every clone of this user.
set -euo pipefail
cd "$(dirname "$0")/.."
scripts/setup.sh
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
[ "${1:-}" != nextest ] || PATH=$(scripts/nextest.sh):$PATH
# Optimised builds are shipped or measured, so they always get our own build of RocksDB. nextest's --profile is not cargo's.
case " $* " in
*" --release "* | *" -r"* | *" -"[qv]r* | *" --cargo-profile"* | " bench "* | " install "*) kind=--release ;;
" nextest "*) kind=--debug ;;
*" --profile"*) kind=--release ;;
*) kind=--debug ;;
esac
# LZ4's crate asks for -O3 in every profile, which takes half a minute.
[ "$kind" = --release ] || export HOST_CFLAGS=-O1
ROCKSDB_LIB_DIR=$(scripts/rocksdb.sh "$kind")
export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1 CARGO_TARGET_DIR="$cache/target"
exec scripts/lock.sh cargo "$@"
