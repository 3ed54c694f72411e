image:
  # Required: where you have pushed Squall's image.
  repository: ""
  # Default: the chart's version.
  tag: ""
  pullSecrets: []

# Pods. Each shard takes `replicas` + 1 of them.
nodes: 6
replicas: 1
# With 2, 4 or 6 replicas: each shard is a group, which loses no acknowledged write. Choose it before the first start.
groups: false
# Databases that each lie in one slot, for job queues. Choose them before they have keys.
wholeDatabases: []
# How long a failed pod keeps its place. Longer than a restart takes.
replaceAfter: 10m
# Set this for the one upgrade that lowers `nodes`, after CLUSTER DRAIN at the pods that go.
drained: false

auth:
  # A Secret with the keys `password`, for clients, and `node-password`, with which the pods log in to each other.
  secret: ""
  # Lets everybody in who can reach the pods.
  disabled: false

# The copies of a shard lie on different machines (`machine`), or in different zones (`zone`). For `zone`, pods need the
# label topology.kubernetes.io/zone, which Kubernetes gives them with its feature PodTopologyLabelsAdmission.
failureDomain: machine

# `maxmemory` of each pod, in MiB. The container gets 2.25 times as much, plus 50 MiB.
maxmemoryMi: 1024
cpu: "1"
storage:
  size: 10Gi
  className: ""

# Further parameters, by name. A change restarts the pods one after the other.
config: {}

# `ClusterIP` or `LoadBalancer` adds a Service with one IP address, which leads to ready pods only.
clientService: ""
metrics: false

nodeSelector: {}
tolerations: []
podAnnotations: {}
