#!/usr/bin/env bash
# Boots systemd in a copy of a root that lives in memory, until SIGINT: boot.sh ROOT [OPTION OF systemd-nspawn…]
set -euo pipefail

# The guest sees only this new control group, so it cannot rearrange the host's.
group=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/roomkeeper-test-$$
mkdir "$group"
(
    echo $BASHPID >"$group/cgroup.procs"
    # shellcheck disable=SC2016 # for the inner shell
    exec unshare --cgroup --mount --pid --mount-proc --kill-child sh -ec '
        umount --recursive /sys/fs/cgroup
        mount -t cgroup2 none /sys/fs/cgroup
        mount -t tmpfs none /run
        exec systemd-nspawn --quiet --boot --volatile=overlay --register=no --keep-unit --link-journal=no --console=pipe \
            --resolv-conf=off --directory "$@"' sh "$@"
) &
guest=$!
stop() {
    kill -KILL $guest
    while grep -q 'populated 1' "$group/cgroup.events"; do sleep 0.1; done
    find "$group" -depth -type d -delete
}
trap stop EXIT

until systemd=$(head -n 1 "$group/payload/init.scope/cgroup.procs" 2>/dev/null) && [ -n "$systemd" ]; do
    kill -0 $guest
    sleep 0.1
done
echo "process $systemd"
wait
