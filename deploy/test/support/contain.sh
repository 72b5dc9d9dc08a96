#!/usr/bin/env bash
# Runs a command as process 1 of a read-only root, without capabilities, as a container engine would:
# contain.sh ROOT UID GID [SOURCE:TARGET:ro|rw …] -- [VARIABLE=VALUE …] COMMAND…
set -euo pipefail
[ $$ = 1 ] || exec unshare --mount --pid --kill-child "$0" "$@"
root=$1 user=$2 group=$3
shift 3

mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
while [ "$1" != -- ]; do
    IFS=: read -r source target mode <<<"$1"
    if [ -d "$source" ]; then mkdir -p "$root$target"; else touch "$root$target"; fi
    mount --bind -o "$mode" "$source" "$root$target"
    shift
done
mount -o remount,bind,ro "$root"
exec chroot "$root" setpriv --reuid "$user" --regid "$group" --clear-groups --bounding-set -all --no-new-privs env -i "${@:2}"
