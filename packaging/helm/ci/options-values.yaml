image: { repository: example.com/squall, tag: latest, pullSecrets: [{ name: registry }] }
auth: { disabled: true }
nodes: 9
wholeDatabases: [1, 2]
failureDomain: zone
storage: { className: fast }
config: { maxmemory-policy: allkeys-lfu, activedefrag: true, repl-backlog-size: 100000000, save: "" }
clientService: LoadBalancer
networkPolicy: { clients: [{ podSelector: { matchLabels: { app: shop } } }] }
metrics: true
nodeSelector: { disk: ssd }
tolerations: [{ key: dedicated, operator: Exists }]
podAnnotations: { team: storage }
mode: cluster
