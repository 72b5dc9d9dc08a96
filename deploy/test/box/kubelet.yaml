apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
clusterDNS: [10.10.0.1]
clusterDomain: cluster.local
resolvConf: ""
# Only the box reaches its port.
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
oomScoreAdj: 0
failSwapOn: false
# The disk and the memory belong to the machine outside, so their state must not evict pods or delete images.
evictionHard: { memory.available: "0%" }
imageGCHighThresholdPercent: 100
# Updates a pod's ConfigMaps sooner than each minute.
syncFrequency: 10s
