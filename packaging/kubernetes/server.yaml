# One server with a disk. Clients reach it as `squall:6379`.
# The pods need a Secret named `squall` with the key `password`: see docs/kubernetes.md.
apiVersion: v1
kind: Service
metadata: { name: squall }
spec:
  selector: { app: squall }
  ports: [{ name: redis, port: 6379 }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: squall }
spec:
  podSelector: { matchLabels: { app: squall } }
  policyTypes: [Ingress]
  ingress:
    # Only pods of this namespace may connect.
    - from: [{ podSelector: {} }]
    - ports: [{ port: 9121 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: squall }
spec:
  serviceName: squall
  replicas: 1
  selector: { matchLabels: { app: squall } }
  template:
    metadata: { labels: { app: squall } }
    spec:
      # SIGTERM saves the dataset.
      terminationGracePeriodSeconds: 600
      # On OpenShift, remove `fsGroup`.
      securityContext: { runAsNonRoot: true, fsGroup: 999, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: squall
          image: your-registry/squall:0.6.0
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          args: [--requirepass-file, /etc/squall-auth/password, --maxmemory, 1gb, --metrics-port, "9121", --metrics-bind, 0.0.0.0]
          ports: [{ name: redis, containerPort: 6379 }, { name: metrics, containerPort: 9121 }]
          # 2.25 times maxmemory plus 50 MB: see "Sizing a container" in docs/operations.md.
          resources: { requests: { memory: 2360Mi, cpu: "1" }, limits: { memory: 2360Mi } }
          readinessProbe:
            exec: { command: [/usr/local/bin/squall-server, --ready-check] }
            timeoutSeconds: 5
          # A server that loads its dataset is alive, however long that takes.
          livenessProbe:
            exec: { command: [/usr/local/bin/squall-server, --health-check] }
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: auth, mountPath: /etc/squall-auth, readOnly: true }
      volumes: [{ name: auth, secret: { secretName: squall, defaultMode: 288 } }] # 0440
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
