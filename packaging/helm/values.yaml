image:
  # Required: where you have pushed Squall's image.
  repository: ""
  # Default: the chart's version. Quote a number.
  tag: ""
  pullSecrets: []

# Pods. Each shard takes `replicas` + 1 of them, and a failover needs three shards or `groups`. Lower it to shrink.
nodes: 6
replicas: 1
# With 2, 4 or 6 replicas: each shard is a group, which loses no acknowledged write. Choose it before the first start.
groups: false
# Databases that each lie in one slot, for job queues. Choose them before they have keys.
wholeDatabases: []
# How long a failed pod keeps its place. Longer than a restart takes.
replaceAfter: 10m
# How long a pod goes on serving before it stops, so that Services have taken it out.
stopPauseSeconds: 10

auth:
  # A Secret with the keys `password`, for clients, and `node-password`, with which the pods log in to each other.
  secret: ""
  # Lets everybody in who can reach the pods.
  disabled: false

tls:
  # A Secret with the keys `tls.crt`, `tls.key` and `ca.crt`. With it, clients and pods use TLS only. The pods also show the
  # certificate to each other, so it has to be valid for servers and for clients.
  secret: ""
  # Clients need a certificate of that authority, too.
  clientCertificates: false

# Only the cluster's own pods reach its bus.
networkPolicy:
  disabled: false
  # Who reaches the other ports, as in `from` of a NetworkPolicy. Empty: everybody.
  clients: []

# The copies of a shard lie on different machines (`machine`), or in different zones (`zone`). For `zone`, pods need the
# label topology.kubernetes.io/zone, which Kubernetes gives them with its feature PodTopologyLabelsAdmission.
failureDomain: machine

# `maxmemory` of each pod, in MiB. The container gets 2.25 times as much, plus 50 MiB.
maxmemoryMi: 1024
cpu: "1"
storage:
  size: 10Gi
  className: ""

# Further parameters, by name, except those that the chart sets. A change restarts the pods one after the other.
config: {}

# The type of the clients' Service, which leads to ready pods only: `ClusterIP`, `LoadBalancer`, or "" for none.
clientService: ClusterIP
metrics: false

nodeSelector: {}
tolerations: []
podAnnotations: {}
