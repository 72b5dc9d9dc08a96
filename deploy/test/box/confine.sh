#!/usr/bin/env bash
# Runs a script as process 1 of a copy of a root, until SIGINT: confine.sh ROOT FOLDER SCRIPT [SOURCE:TARGET …]
#
# The script gets new namespaces and control groups, and a network with only loopback. The kernel's settings are read-only, except for
# those of that network. Its changes to ROOT go to the empty FOLDER, and each SOURCE is mounted read-only.
set -euo pipefail
root=$1 folder=$2 script=$3
binds=("${@:4}")
new=$folder/root
name=roomkeeper-test-${folder##*/}

# Prints the mount point of each hierarchy of control groups, and the path of our group in it.
list_groups() {
    local controllers own filter
    while IFS=: read -r _ controllers own; do
        if [ -n "$controllers" ]; then
            filter=(--types cgroup --options "$controllers")
        else
            # In version 2, a group with processes passes on no controllers, so ours goes beside this one.
            filter=(--types cgroup2) own=${own%/*}
        fi
        findmnt --noheadings --first-only --output TARGET "${filter[@]}" | sed "s|$| ${own%/}/$name|"
    done </proc/self/cgroup
}

create_groups() {
    local group setting
    for group in "${groups[@]}"; do
        mkdir "$group"
        # In version 1, a new group has no processors.
        for setting in cpuset.cpus cpuset.mems; do
            [[ ! -e $group/tasks || ! -e $group/$setting ]] || cat "$group/../$setting" >"$group/$setting"
        done
        # By default, all its processes together would get the share of one process outside.
        [ ! -e "$group/cpu.shares" ] || echo 2048 >"$group/cpu.shares"
    done
}

# The end of process 1 kills the others, and their groups can be deleted once they have exited.
remove_groups() {
    local group
    for group in "${groups[@]}"; do
        [ -d "$group" ] || continue
        while [ -n "$(find "$group" -name cgroup.procs -exec cat {} +)" ]; do sleep 0.1; done
        find "$group" -depth -type d -delete
    done
}

mount_root() {
    mkdir "$new" "$folder"/{changes,work,state}
    mount -t overlay overlay -o "lowerdir=$root,upperdir=$folder/changes,workdir=$folder/work" "$new"
    # The engines' own overlays cannot be on an overlay.
    mount --bind "$folder/state" "$new/var/lib"
    mount -t tmpfs tmpfs "$new/run"
    local bind source target
    for bind in "${binds[@]}"; do
        source=${bind%%:*} target=$new${bind#*:}
        if [ -d "$source" ]; then mkdir -p "$target"; else install -D /dev/null "$target"; fi
        mount --bind -o ro "$source" "$target"
    done
    # The root has its own few devices, and no disk.
    mount -t devpts -o newinstance,ptmxmode=666 devpts "$new/dev/pts"
    mount -t tmpfs tmpfs "$new/dev/shm"
}

mount_kernel() {
    mount -t proc proc "$new/proc"
    mount --bind "$new/proc/sys/net" "$new/proc/sys/net"
    mount --rbind "$new/proc/sys" "$new/proc/sys"
    mount -o remount,bind,ro "$new/proc/sys"
    mount -t sysfs -o ro sysfs "$new/sys"
    mount -t tmpfs tmpfs "$new/sys/fs/cgroup"
    local hierarchy group
    while read -r hierarchy group; do
        mkdir -p "$new$hierarchy"
        mount --bind "$hierarchy$group" "$new$hierarchy"
        [ ! -e "$new$hierarchy/cgroup.controllers" ] || pass_on_controllers "$new$hierarchy"
    done <"$folder/groups"
}

pass_on_controllers() {
    mkdir "$1/init"
    echo 1 >"$1/init/cgroup.procs"
    sed -E 's/\w+/+&/g' "$1/cgroup.controllers" >"$1/cgroup.subtree_control"
}

if [ $$ = 1 ]; then
    mount_root
    mount_kernel
    cd "$new"
    pivot_root . media
    umount --lazy /media
    # Only within this namespace, which `unshare` has made private. The engines need it.
    mount --make-rshared /
    hostname box
    printf '127.0.0.1 localhost box\n' >/etc/hosts
    # No name server answers, so no engine finds a registry.
    echo 'nameserver 127.0.0.1' >/etc/resolv.conf
    ip link set lo up
    exec env -i HOME=/root PATH=/opt/programs/bin:/usr/sbin:/usr/bin "$script"
fi

list_groups >"$folder/groups"
mapfile -t groups < <(tr -d ' ' <"$folder/groups")
trap remove_groups EXIT
create_groups
(
    for group in "${groups[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
    exec unshare --cgroup --ipc --mount --net --pid --uts --kill-child "$0" "$@"
) &
guest=$!
# Unless it is disowned, bash would report the kill.
trap 'disown $guest; kill -KILL $guest' INT TERM
echo "parent $guest"
wait $guest
