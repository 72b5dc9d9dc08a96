#!/usr/bin/env bash
# cargo with a RocksDB that all clones share. It builds in target/build, apart from plain cargo, which compiles RocksDB itself.
set -euo pipefail
cd "$(dirname "$0")/.."
tools/setup.sh
. tools/programs.sh
[ "${1:-}" != nextest ] || PATH=$(tools/nextest.sh):$PATH
# Optimised builds are shipped or measured, so they always get our own build of RocksDB. nextest's --profile is not cargo's.
case " $* " in
*" --release "* | *" -r"* | *" -"[qv]r* | *" --cargo-profile"* | " bench "* | " install "*) kind=--release ;;
" nextest "* | *" --profile test "*) kind=--debug ;;
*" --profile"*) kind=--release ;;
*) kind=--debug ;;
esac
# LZ4's crate asks for -O3 in every profile, which takes half a minute.
[ "$kind" = --release ] || export HOST_CFLAGS=-O1
# mold links a test program in a second. cargo adds this flag to those of .cargo/config.toml.
! links_with_mold || export CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUSTFLAGS=-Clink-arg=-fuse-ld=mold
ROCKSDB_LIB_DIR=$(tools/rocksdb.sh "$kind")
export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1 CARGO_TARGET_DIR=$PWD/target/build
tools/copy-dependencies.sh
exec cargo "$@"
