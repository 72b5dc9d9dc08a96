#!/usr/bin/env bash
# Process 1 of a box with Kubernetes: a control plane, one machine with containerd, DNS, Services and an ingress controller.
set -euo pipefail
here=$(dirname "$0")
# shellcheck source=deploy/test/box/daemons.sh
source "$here/daemons.sh"

address=10.10.0.1
kubeconfig=/root/.kube/config

create_network() {
    ip link add machine type bridge
    ip address add $address/24 dev machine
    ip link set machine up
    # Without a route, a program on the machine could not dial a Service.
    ip route add 10.96.0.0/16 dev machine
    sysctl --quiet net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
}

# One key serves the API and signs service accounts. All components use the administrator's token.
start_control_plane() {
    openssl req -quiet -x509 -newkey rsa:2048 -noenc -subj /CN=box -addext "subjectAltName=IP:$address" -keyout /etc/api.key -out /etc/api.crt
    local token
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" >/etc/tokens.csv
    kubectl config set-cluster box --server https://$address:6443 --certificate-authority /etc/api.crt
    kubectl config set-credentials admin --token "$token"
    kubectl config set-context box --cluster box --user admin
    kubectl config use-context box

    start etcd etcd --data-dir /var/lib/etcd --unsafe-no-fsync
    start apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $address --service-cluster-ip-range 10.96.0.0/16 \
        --tls-cert-file /etc/api.crt --tls-private-key-file /etc/api.key --token-auth-file /etc/tokens.csv --authorization-mode RBAC \
        --service-account-issuer https://$address:6443 --service-account-key-file /etc/api.key --service-account-signing-key-file /etc/api.key \
        --kubelet-preferred-address-types InternalIP --feature-gates PodTopologyLabelsAdmission=true
    await kubectl get --raw /readyz
    start controllers kube-controller-manager --kubeconfig $kubeconfig --leader-elect=false --node-monitor-grace-period 1h
    start scheduler kube-scheduler --kubeconfig $kubeconfig --leader-elect=false
}

# The image that holds a pod's namespaces.
import_pause_image() (
    cd "$(mktemp -d)"
    tar --create --file layer.tar --directory /usr/bin busybox
    printf '{"os": "linux", "architecture": "%s", "config": {"User": "65535", "Entrypoint": ["/busybox", "sleep", "inf"]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' "$(dpkg --print-architecture)" "$(sha256sum layer.tar | cut -c 1-64)" >config.json
    echo '[{"Config": "config.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]' >manifest.json
    tar --create manifest.json config.json layer.tar | ctr --namespace k8s.io images import -
)

# The kubelet sets these for the whole kernel unless they have its values. It gets plain files instead, and an empty kernel log.
hide_kernel() {
    local setting file
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$(mktemp)
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done
    ln -s null /dev/kmsg
}

start_machine() {
    install -D -t /etc/cni/net.d "$here/pods.conflist"
    start containerd containerd --config "$here/containerd.toml"
    await ctr version
    import_pause_image
    ctr --namespace k8s.io images import /root/target/dist/*.oci.tar
    hide_kernel
    start kubelet kubelet --config "$here/kubelet.yaml" --kubeconfig $kubeconfig --node-ip $address --node-labels topology.kubernetes.io/zone=a
    # Zero leaves the kernel's limit on tracked connections as it is.
    start proxy kube-proxy --kubeconfig $kubeconfig --proxy-mode iptables --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0
    start dns coredns -conf "$here/Corefile"
}

# Traefik reads the annotations of ingress-nginx, which neither Debian nor conda-forge has.
start_ingress() {
    kubectl apply --filename "$here/classes.yaml"
    start ingress env KUBECONFIG=$kubeconfig traefik --global.checkNewVersion=false --global.sendAnonymousUsage=false \
        --entryPoints.websecure.address=127.0.0.1:443 --providers.kubernetesIngressNGINX --providers.kubernetesIngressNGINX.httpsEntryPoint=websecure --log.level=INFO
}

# Each claim takes a new one, so there are enough for all tests of a file.
create_volumes() {
    local number
    for number in {1..30}; do
        mkdir -p "/var/lib/volumes/$number/lost+found"
        sed "s/NUMBER/$number/" "$here/volume.yaml"
    done | kubectl apply --filename -
}

create_network
start_control_plane
start_machine
start_ingress
create_volumes
await kubectl wait --for condition=Ready node/box
serve
