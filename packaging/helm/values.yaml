image:
  # Required: where you have pushed Squall's image.
  repository: ""
  # Default: the chart's version. Quote a number.
  tag: ""
  pullSecrets: []
  # Default: that of Kubernetes.
  pullPolicy: ""

# Choose it before the first start.
#   server:  one server with a disk.
#   group:   three servers that elect their primary, and lose no acknowledged write.
#   cluster: several such groups as shards, for more data than one machine holds.
mode: group

# The values from here to `drainTimeoutSeconds` are for a cluster only.
# Pods: three for one shard, six for two, and so on. Lower it to shrink. A new cluster needs it, and a running one keeps its size without it.
nodes:
# Whether each shard is a group, which loses no acknowledged write. Without it, a new cluster has groups, and a running one stays as it is.
# `true` converts a running cluster, which then needs six more `nodes`.
groups:
# Replicas of each shard. Default: 2 with groups, and otherwise 1. A new cluster has groups only with 2, 4 or 6.
replicas:
# Databases that each lie in one slot, for job queues. Choose them before they have keys.
wholeDatabases: []
# How long a failed pod keeps its place. Longer than a restart takes.
replaceAfter: 10m
# How long a pod may drain when the cluster shrinks. Then it ends, and its volume keeps the keys that it still has.
drainTimeoutSeconds: 3600

# How long a pod of a group or a cluster goes on serving before it stops, so that Services have taken it out.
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

# Other pods reach only the ports for clients and metrics, and so not the bus of a cluster.
networkPolicy:
  disabled: false
  # Who reaches the other ports, as in `from` of a NetworkPolicy. Empty: everybody.
  clients: []

# The copies of the data lie on different machines (`machine`), or in different zones (`zone`). For `zone`, a cluster's pods need
# the label topology.kubernetes.io/zone, which Kubernetes gives them with its feature PodTopologyLabelsAdmission.
failureDomain: machine

# `maxmemory` of each pod, in MiB. The container gets 2.25 times as much, plus 50 MiB.
maxmemoryMi: 1024
cpu: "1"
storage:
  size: 10Gi
  className: ""

# Further parameters, by name, except those that the chart sets. A change restarts the pods one after the other.
# A list gives a line for each of its texts, as `user` needs. Whoever may see the pods can read them, so a user's
# password has to be given as its hash (`#...`) or as `password-file=/etc/squall-auth/KEY`, for a further key of `auth.secret`.
config: {}

# The type of the clients' Service, which leads to ready pods only: `ClusterIP`, `LoadBalancer`, or "" for none.
clientService: ClusterIP
clientServiceAnnotations: {}

# Serves Prometheus metrics at port 9121.
metrics: false
# For the Prometheus Operator. It needs `metrics`.
serviceMonitor:
  enabled: false
  # Those by which your Prometheus selects ServiceMonitors.
  labels: {}
  # Default: that of Prometheus.
  interval: ""

# The resources have the name of the release. `nameOverride` or a dependency's alias is appended to it, and `fullnameOverride`
# replaces it. Set one of them where this chart is a dependency, and before the first start: other names
# mean other volumes.
nameOverride: ""
fullnameOverride: ""
# For all resources and pods.
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# These replace the chart's own, which spread the pods over zones and machines. The default `labelSelector` is that of the pods.
topologySpreadConstraints: []
# Overrides fields of the pods' security context, such as `runAsUser` and `fsGroup`. Any user id but 0 will do.
podSecurityContext: {}
