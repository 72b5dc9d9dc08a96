#!/usr/bin/env bash
# Keeps a rollout from stopping a node while another one is down. Kubernetes does not: it watches only the pods that it has replaced.
#
#     rollout.sh all-ready   the hook before an upgrade, which guards the first stop
#     rollout.sh started     the startup probe, which guards each later stop
set -euo pipefail

# answers HOST PATH: whether the node answers 200 within three seconds.
answers() {
    # shellcheck disable=SC2016 # The inner shell expands them.
    local request='exec 3<>"/dev/tcp/$1/$2" && printf "GET %s HTTP/1.0\r\n\r\n" "$3" >&3 && read -r _ status _ <&3 && [ "$status" = 200 ]'
    timeout 3 bash -c "$request" request "$1" "$PROBE_PORT" "$2"
}

# all_ready HOST,…
all_ready() {
    for host in ${1//,/ }; do
        answers "$host" /readyz && continue
        echo "$host is down or not ready, so no other node may stop. Repair it, or set unguardedRollout=true." >&2
        return 1
    done
}

# Only a revision's first start waits for the other nodes. A node that restarts during an outage must get clients again.
started() {
    answers "$POD_IP" /healthz
    if grep -qsxF -e "$POD_REVISION" "$REVISION_FILE"; then return; fi
    # From the file, which follows `replicas` while the pod waits.
    peers=$(cat "$PEERS_FILE")
    all_ready "$peers"
    # A full disk must not fail the probe.
    echo "$POD_REVISION" >"$REVISION_FILE" || echo "The next start will wait for all nodes again." >&2
}

case ${1:-} in
all-ready) all_ready "${PEERS:-$LOOKED_UP_PEERS}" ;;
started) started ;;
*)
    echo "usage: rollout.sh all-ready|started" >&2
    exit 2
    ;;
esac
