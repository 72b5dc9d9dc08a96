#!/usr/bin/env bash
# Keeps a rollout from stopping a node while another one is down. Kubernetes does not: it watches only the pods that it has replaced.
#
#     rollout.sh upgrade     the hook before an upgrade, which guards the first stop
#     rollout.sh started     the startup probe, which guards each later stop
#     rollout.sh all-ready   for `helm test`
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

# surplus_drained HOST,…: Kubernetes stops all pods beyond $REPLICAS at once. A ready node is routable unless it is drained.
surplus_drained() {
    IFS=, read -ra hosts <<<"$1"
    for host in "${hosts[@]:REPLICAS}"; do
        answers "$host" /routez || continue
        echo "replicas=$REPLICAS would stop $host, which is not drained. Keep replicas=${#hosts[@]}, or run 'roomkeeper node drain' first." >&2
        return 1
    done
}

# DNS may cache the former pod's address, and no node can dial this one meanwhile. /etc/hosts has the new address, so this skips it.
is_resolvable() {
    [[ $'\n'$(getent --service dns ahosts "$POD_HOST.") == *$'\n'"$POD_IP "* ]] && return
    echo "The cluster's DNS does not resolve $POD_HOST to $POD_IP yet, so the other nodes cannot reach this one." >&2
    return 1
}

# Only a revision's first start waits for the other nodes. A node that restarts during an outage must get clients again.
started() {
    answers "$POD_IP" /healthz
    is_resolvable
    if grep -qsxF -e "$POD_REVISION" "$REVISION_FILE"; then return; fi
    # From the file, which follows `replicas` while the pod waits.
    peers=$(cat "$PEERS_FILE")
    all_ready "$peers"
    # A full disk must not fail the probe.
    echo "$POD_REVISION" >"$REVISION_FILE" || echo "The next start will wait for all nodes again." >&2
}

case ${1:-} in
upgrade)
    all_ready "${PEERS:-}"
    surplus_drained "${PEERS:-}"
    ;;
started) started ;;
all-ready) all_ready "$PEERS" ;;
*)
    echo "usage: rollout.sh upgrade|started|all-ready" >&2
    exit 2
    ;;
esac
