image:
  # Required: where you pushed the image from `make dist`.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of nodes; fewer than three run, but survive no failure.
# Before you lower it, drain the nodes with the highest ordinals: docs/install.md.
replicas: 3
# Number of shards. The first start fixes it, and only a restore adds more: docs/more-shards.md. Choose four for each node that the cluster
# may have. With restore.place, it must be a multiple of the backup's. 0: the backup's, or else four for each initial node, and at least 32.
shards: 0

# With OnDelete, an upgrade restarts no pod: delete each one yourself, once `roomkeeper status` reports a healthy cluster.
updateStrategy: RollingUpdate
# Lets an upgrade begin and continue while a node is down, and remove nodes that are not drained. Shards can then lose their majority.
unguardedRollout: false

# The authority that issues the nodes' certificates. The key that signs tokens is derived from its key.
authority:
  # A Secret of type kubernetes.io/tls with the authority's certificate and its key in PKCS #8. Empty: Helm creates one, and keeps it across
  # upgrades. Required with `helm template` and Argo CD, which cannot see the existing Secret and would replace it.
  existingSecret: ""
  # More names for the nodes' certificates, such as that of a load balancer.
  extraNames: []
  # The token keys that nodes accept. To rotate, add main-2, and later remove main: docs/install.md.
  tokenKeys: [main]

# Founds the cluster from a backup, if no pod has data.
restore:
  # s3://BUCKET/PREFIX, or a folder from extraVolumeMounts. The setting ROOMKEEPER_BACKUP_KEY_FILE names its key.
  place: ""
  # The backup's id. Empty: the newest.
  backup: ""

# An existing service account for the nodes, such as one with a role for S3 (ROOMKEEPER_BACKUP_CREDENTIALS: "web-identity").
serviceAccountName: ""
# Listens on IPv6 too. Required where the pods' first address is IPv6.
ipv6: false
# How long a terminating pod keeps serving, so that ingresses stop sending it clients first.
preStopSeconds: 5

# Settings as environment variables, with quoted values: docs/reference/settings.md. For example:
#   ROOMKEEPER_GATEWAY_ROOM_DEFAULTS_RETAIN: "30d"
settings: {}
# Secrets and ConfigMaps with more variables, and files that settings name.
envFrom: []
extraVolumes: []
extraVolumeMounts: []

# One volume for each node. A plain upgrade cannot change these: docs/install.md explains how to enlarge the volumes.
storage:
  size: 20Gi
  # Empty: the default class.
  className: ""

# The Service for clients.
service:
  type: ClusterIP
  port: 7700
  annotations: {}

# An Ingress for that Service. It has the annotations that ingress-nginx needs for HTTPS to the nodes, WebSockets and files. They turn
# its access log off, because a file's link has a ticket in its query.
ingress:
  enabled: false
  # Empty: the default class.
  className: ""
  # Required, such as chat.example.com.
  host: ""
  # The Secret with that host's certificate. Empty: the controller's default certificate.
  tlsSecret: ""
  # These add to the chart's annotations, or replace them.
  annotations: {}

# An HTTPRoute for that Service, and a BackendTLSPolicy that has the Gateway verify the nodes. They need Gateway API 1.4 or later.
httpRoute:
  enabled: false
  # Required: the Gateway and its HTTPS listener. For example:
  #   - { name: public, namespace: gateways, sectionName: https }
  parentRefs: []
  # Required, such as chat.example.com.
  host: ""
  # Required with authority.existingSecret: a ConfigMap whose key ca.crt has the authority's certificate.
  caConfigMap: ""

# Closes the nodes' ports to other pods, except for these peers, which are written as in a NetworkPolicy's `from`.
networkPolicy:
  enabled: false
  # Who may reach the client port. Empty: everyone.
  clients: []
  # Who may reach the metrics. Empty: nobody. For example:
  #   - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
  monitoring: []

# Objects for the Prometheus Operator, which must be installed.
monitoring:
  # Scrapes each node, with the labels that the alerts and the dashboard expect.
  serviceMonitor: false
  # The alerts. They cover every cluster that a Prometheus scrapes, so one release with them is enough.
  rules: false
  # The labels by which your Prometheus selects both objects, such as `release: kube-prometheus-stack`.
  labels: {}

# Adds the pod that `helm test` runs. It checks that all nodes are ready, and that the Service answers with a valid certificate.
helmTest: false

# A node's caches take a quarter of the requested memory, unless `settings` has ROOMKEEPER_STORAGE_MEMORY.
# A CPU limit throttles a node, and its peers then take over its rooms. Near a memory limit, app workers end so that the node survives.
resources:
  requests:
    cpu: 500m
    memory: 1Gi

spread:
  # "required" keeps a pod waiting rather than put it in a fuller zone, or on a machine with another node. Production should use it;
  # "preferred" also works without zones and on one machine.
  zones: preferred
  machines: preferred
  # Tells each node its zone, so that a shard's replicas stay in different zones with more than three nodes too. Nodes start only if their
  # pods have the label topology.kubernetes.io/zone, which Kubernetes 1.35 and later copy from the machine.
  replicasByZone: false

podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
clusterDomain: cluster.local
