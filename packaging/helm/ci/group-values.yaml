image: { repository: example.com/squall }
auth: { secret: squall }
tls: { secret: squall-tls }
mode: group
fullnameOverride: sessions
commonLabels: { team: storage }
commonAnnotations: { owner: storage@example.com }
podLabels: { tier: cache }
clientServiceAnnotations: { example.com/internal: "true" }
# As OpenShift would choose them.
podSecurityContext: { runAsUser: 1000680000, fsGroup: 1000680000 }
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{ matchExpressions: [{ key: disk, operator: In, values: [ssd] }] }]
topologySpreadConstraints: [{ topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule }]
