#!/usr/bin/env bash
# Type-checks the binary for other systems: `check-targets.sh [TARGET [CARGO_FLAGS…]]`, by default for macOS and Linux on Arm.
#
# It needs no cross compiler, because it compiles no C or C++, and links and runs nothing. A target's standard library comes from
# rustup, unless the Rust in PATH has it already, as conda-forge's `rust` does with `rust-std-TARGET`.
set -euo pipefail
cd "$(dirname "$0")/.."

# Apart from real builds, which must not find the libraries without code that build scripts leave here.
export CARGO_TARGET_DIR=$PWD/target/check-targets
export CARGO_INCREMENTAL=0
# Build scripts get a compiler and an archiver that do nothing, and an SDK and a RocksDB that are never read.
export TARGET_CC=true TARGET_CXX=true TARGET_AR=true SDKROOT=$CARGO_TARGET_DIR ROCKSDB_LIB_DIR=$CARGO_TARGET_DIR
# RocksDB's bindings are real. Its header needs only those that come with clang.
export BINDGEN_EXTRA_CLANG_ARGS=-ffreestanding
# The build for macOS requires it.
export CXXFLAGS=-DHAVE_FULLFSYNC

tools/setup.sh
for target in ${1:-aarch64-apple-darwin aarch64-unknown-linux-gnu}; do
    [ -d "$(rustc --print target-libdir --target "$target")" ] || rustup target add "$target"
    cargo check --locked --keep-going --package roomkeeper --bin roomkeeper --target "$target" "${@:2}"
done
