#!/usr/bin/env bash
# Runs a command while this clone holds the build cache, which all clones of a user share. Commands of one clone run side by side.
# Another clone waits for them, because its build would replace files that they use.
set -euo pipefail
cd "$(dirname "$0")/.."
# Other systems lack flock; setup.sh says how to build there.
[ "$(uname)" = Linux ] || exec scripts/setup.sh
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
mkdir -p "$cache"
touch "$cache/clone"

exec 8<"$cache/clone"
flock --shared 8
# Changing the kind of a lock releases it first, so a third clone can come between.
while [ "$(cat "$cache/clone")" != "$PWD" ]; do
    flock --unlock 8
    if ! flock --nonblock --exclusive 8; then
        echo "Waiting for the build cache, which $(cat "$cache/clone") is using …" >&2
        # Polls, as another command of this clone may get the cache first and keep it for long.
        until [ "$(cat "$cache/clone")" = "$PWD" ] || flock --wait 1 --exclusive 8; do :; done
    fi
    if [ "$(cat "$cache/clone")" != "$PWD" ]; then
        # Cargo knows a source file by its path in the workspace and its time, so older files would pass for those of the other
        # clone. Data of clusters is left alone: they may be running.
        find . \( -name .git -o -name node_modules -o -path ./target -o -path ./data -o -path ./roomkeeper-dev -o -path ./chaos-runs \) \
            -prune -o -type f -writable -exec touch --no-create {} +
        echo "$PWD" >"$cache/clone"
    fi
    flock --shared 8
done
exec "$@"
