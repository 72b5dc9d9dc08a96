#!/usr/bin/env bash
# Builds the release binary with profile-guided optimisation: tools/pgo.sh OUT. It compiles twice, and trains in between.
# After an interruption, it continues with the first step that is missing or out of date.
set -euo pipefail
fail() {
    echo "tools/pgo.sh: $*" >&2
    exit 2
}
[ $# = 1 ] || fail "usage: tools/pgo.sh OUT"
destination=$(realpath -m "$1")
cd "$(dirname "$0")/.."
tools/setup.sh
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
host=$(rustc --print host-tuple)
compiler=$(rustc -vV)
steps=$(realpath -m target/pgo-steps)
source tools/steps.sh

# Raw profiles can be read only by the compiler's own version of LLVM, so a system's llvm-profdata is never used.
llvm=$(sed -n 's/^LLVM version: \([0-9]*\).*/\1/p' <<<"$compiler")
profdata=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
tools=$cache/llvm-tools-$llvm
if [ ! -x "$profdata" ] && [ ! -e "$tools/.complete" ] && ! rustup component add llvm-tools; then
    echo "Fetching LLVM $llvm's tools from conda-forge instead …"
    rm -rf "$tools"
    micromamba create --quiet --yes --prefix "$tools" --channel conda-forge "llvm-tools=$llvm" ||
        fail "needs rustup or micromamba to fetch llvm-profdata; \`make build\` needs neither"
    touch "$tools/.complete"
fi
[ -x "$profdata" ] || profdata=$tools/bin/llvm-profdata
[[ $("$profdata" merge --version) == *"LLVM version $llvm."* ]] || fail "$profdata does not belong to LLVM $llvm, which rustc uses"

# The load of real users is built before the compiler's hours, so that an error in it shows at once.
tools/npm.sh run build --silent -w clients/typescript -w tools/comparison/users
node=$(tools/npm.sh exec --no -- node -p process.execPath)

# Cargo would ignore the flags of `build`.
unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS

# build FLAGS VERSION…: the versions only make the step depend on them. Cargo continues an interrupted build.
build() {
    # With a named target, build scripts and macros do not get the flags.
    tools/cargo.sh build --locked --release --target "$host" --bin roomkeeper --config "target.$host.rustflags=$1"
    install "target/build/$host/release/roomkeeper" "$out"
}

# train COMMAND…: runs a load, and merges the raw profiles of its processes.
train() {
    mkdir "$out/raw"
    LLVM_PROFILE_FILE=$out/raw/%p.profraw timeout --foreground --signal=INT 30m "$@" >/dev/null ||
        fail "the training failed; its files are in $out"
    # A process creates its file when it starts, and fills it when it exits.
    [ -z "$(find "$out/raw" -name '*.profraw' -empty)" ] || fail "a process ended without writing its profile to $out/raw"
    "$profdata" merge --output="$out/load.profdata" "$out"/raw/*.profraw
    rm -r "$out/raw"
}

merge() {
    "$profdata" merge --output="$out/merged.profdata" "$@"
}

# A commit that leaves the server's code alone keeps the profile.
# An instrumented binary keeps its dead code, which refers to the parts of RocksDB that tools/rocksdb.sh leaves out.
step instrumented Cargo.toml Cargo.lock .cargo proto crates ':!crates/*/tests/*' -- \
    build "['-Cprofile-generate', '-Clink-arg=-Wl,--unresolved-symbols=ignore-all']" "$compiler"
instrumented=$steps/instrumented/roomkeeper

# An instrumented node is slow, which must not cause failovers.
timeouts=(--set=failover.suspect_after=60s --set=failover.quorum_age_max=60s --set=disk.stall_max=60s)
# `roomkeeper dev` kills a node that needs 10 s to stop, which loses its profile.
timeouts+=(--set=gateway.drain_timeout=2s)
step train-real-users "$instrumented" tools/comparison/users/src tools/launcher.ts clients/typescript/src examples/team-chat/app -- \
    train "$node" tools/comparison/users/dist/comparison/users/src/main.js --binary="$instrumented" --data="$steps/train-real-users/raw" "${timeouts[@]}" \
    --nodes=3 --users=200 --users-max=200 --rate=5 --per-minute=15 --seconds=30 --phases=messages,reopen,capacity
profiles=("$steps/train-real-users/load.profdata")

loads=$(tools/pgo-train.py --list)
for load in $loads; do
    step "train-$load" "$instrumented" tools/{pgo-train,raw_clients,launcher}.py -- \
        train tools/pgo-train.py "${timeouts[@]}" "$load" "$instrumented" "$steps/train-$load/raw"
    profiles+=("$steps/train-$load/load.profdata")
done
step merge "${profiles[@]}" -- merge "${profiles[@]}"

# The binary contains its commit, and files from several folders. Cargo decides what to compile again.
merged=$steps/merge/merged.profdata
step optimised . "$merged" -- build "['-Cprofile-use=$merged']" "$compiler" "$(git rev-parse HEAD)"
install -CD "$steps/optimised/roomkeeper" "$destination"
