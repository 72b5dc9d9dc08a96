#!/usr/bin/env bash
# Builds the release binary with profile-guided optimisation: scripts/pgo.sh OUT. It compiles twice, and trains in between.
set -euo pipefail
fail() {
    echo "scripts/pgo.sh: $*" >&2
    exit 2
}
[ $# = 1 ] || fail "usage: scripts/pgo.sh OUT"
out=$(realpath -m "$1")
cd "$(dirname "$0")/.."
scripts/setup.sh
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
host=$(rustc --print host-tuple)
built=$cache/target/$host/release/roomkeeper

# Raw profiles can be read only by the compiler's own version of LLVM.
llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
tools=$cache/llvm-tools-$llvm
find_profdata() {
    PATH=$(rustc --print sysroot)/lib/rustlib/$host/bin:$tools/bin command -v llvm-profdata
}
find_profdata >/dev/null || rustup component add llvm-tools ||
    micromamba create --quiet --yes --prefix "$tools" --channel conda-forge "llvm-tools=$llvm" ||
    fail "needs rustup or micromamba to fetch llvm-profdata; \`make build\` needs neither"
profdata=$(find_profdata)

# With a named target, build scripts and macros do not get the flags.
build() {
    scripts/cargo.sh build --locked --release --target "$host" --bin roomkeeper --config "target.$host.rustflags=$1"
}
# Cargo would ignore the flags above.
unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS
# An instrumented binary keeps its dead code, which refers to the parts of RocksDB that scripts/rocksdb.sh leaves out.
build "['-Cprofile-generate', '-Clink-arg=-Wl,--unresolved-symbols=ignore-all']"

# Training takes minutes, and each new profile a whole build, so an unchanged binary keeps its profile.
profiles=$cache/pgo
if ! sha256sum --check --status "$profiles/trained" 2>/dev/null; then
    echo "Training; after a failure, the logs are in $profiles …"
    rm -rf "$profiles"
    mkdir "$profiles"
    timeout --foreground --signal=INT 30m scripts/pgo-train.py "$built" "$profiles" || fail "the training failed"
    "$profdata" merge --output="$profiles/merged.profdata" "$profiles"/*.profraw
    sha256sum "$built" scripts/{pgo-train,raw_clients,local_nodes}.py >"$profiles/trained"
fi
build "['-Cprofile-use=$profiles/merged.profdata']"
install -CD "$built" "$out"
