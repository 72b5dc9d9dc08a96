#!/usr/bin/env bash
# Gives a new clone the compiled dependencies of the clone that built last. Our own crates are left out: cargo knows a source file by
# its path in the workspace and its time, so it would take the other clone's code for this one's.
set -euo pipefail
cd "$(dirname "$0")/.."
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
build=$PWD/target/build
last=$cache/last-build
mkdir -p "$cache" target
exec 9<target
flock 9

if [ ! -d "$build" ] && [ -d "$last" ]; then
    echo "Copying the compiled dependencies from $(readlink "$last") …" >&2
    rm -rf "$build.part"
    mkdir "$build.part"
    for lock in "$last"/*/.cargo-build-lock; do
        [ -e "$lock" ] || continue
        profile=$(basename "$(dirname "$lock")")
        # Leaves out a profile in which the other clone is compiling.
        (
            cd "$last"
            flock --nonblock --shared 8 || exit 0
            find "$profile/build" -mindepth 1 -maxdepth 1 \
                ! -name 'roomkeeper*' ! -name chaos-tests ! -name comparison \
                -exec cp --archive --parents --reflink=auto --target-directory="$build.part" {} +
        ) 8<"$lock"
    done
    mv "$build.part" "$build"
fi
ln --symbolic --force --no-dereference "$build" "$last"
