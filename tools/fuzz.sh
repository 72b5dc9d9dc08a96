#!/usr/bin/env bash
# Runs the named fuzz targets, or all, for FUZZ_SECONDS each. A finding does not stop the other targets.
set -euo pipefail
cd "$(dirname "$0")/.."
tools/setup.sh
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
version=0.13.2

dir=$cache/cargo-fuzz-$version
if [ ! -x "$dir/bin/cargo-fuzz" ]; then
    echo "Building cargo-fuzz $version once, into $dir …" >&2
    CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --locked --debug --root "$dir" "cargo-fuzz@$version"
fi
fuzz=$dir/bin/cargo-fuzz

ROCKSDB_LIB_DIR=$(tools/rocksdb.sh)
export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1 CARGO_TARGET_DIR=$PWD/target/fuzz
# Optimising the node's dependencies pays only for long runs. libFuzzer itself is always optimised.
export CARGO_PROFILE_RELEASE_OPT_LEVEL=${FUZZ_OPT_LEVEL:-0} CARGO_PROFILE_RELEASE_LTO=false RUSTFLAGS=-Cdebuginfo=0 CXXFLAGS="-O2 -g0"
# Our parsers have no unsafe code, and a sanitizer would need a nightly compiler.
flags=(--fuzz-dir chaos-tests/fuzz --sanitizer none --features libfuzzer)

targets=("$@")
if ((${#targets[@]} == 0)); then
    mapfile -t targets < <("$fuzz" list --fuzz-dir chaos-tests/fuzz)
    wait $!
fi
"$fuzz" build "${flags[@]}"

failed=()
for target in "${targets[@]}"; do
    echo "Fuzzing $target …"
    "$fuzz" run "${flags[@]}" "$target" -- -max_total_time="${FUZZ_SECONDS:-300}" -max_len=16384 -timeout=60 -verbosity=0 -print_funcs=0 \
        -print_final_stats=1 || failed+=("$target")
done
if ((${#failed[@]})); then
    printf 'fuzz.sh: see chaos-tests/fuzz/artifacts/%s for the input that failed\n' "${failed[@]}" >&2
    exit 1
fi
