# Two replicas of the server in server.yaml, for reading: `squall-replicas:6379`. Replicas are ready when they have the
# primary's data. None of them is promoted by itself.
# The pods need a Secret named `squall` with the key `password`: see docs/kubernetes.md.
apiVersion: v1
kind: Service
metadata: { name: squall-replicas }
spec:
  selector: { app: squall-replica }
  ports: [{ name: redis, port: 6379 }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: squall-replica }
spec:
  podSelector: { matchLabels: { app: squall-replica } }
  policyTypes: [Ingress]
  ingress:
    # Only pods of this namespace may connect.
    - from: [{ podSelector: {} }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: squall-replica }
spec:
  serviceName: squall-replicas
  replicas: 2
  selector: { matchLabels: { app: squall-replica } }
  template:
    metadata: { labels: { app: squall-replica } }
    spec:
      # On OpenShift, remove `fsGroup`.
      securityContext: { runAsNonRoot: true, fsGroup: 999, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: squall
          image: your-registry/squall:0.6.0
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          # Without `replica-serve-stale-data`, a replica that has lost its primary refuses requests, and the probe.
          args:
            - --replicaof
            - squall
            - "6379"
            - --save
            - ""
            - --replica-serve-stale-data
            - "no"
            - --requirepass-file
            - /etc/squall-auth/password
            - --masterauth-file
            - /etc/squall-auth/password
          ports: [{ name: redis, containerPort: 6379 }]
          # As for the primary, whose maxmemory is 1gb.
          resources: { requests: { memory: 2360Mi, cpu: "1" }, limits: { memory: 2360Mi } }
          readinessProbe:
            exec: { command: [/usr/local/bin/squall-server, --ready-check] }
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: auth, mountPath: /etc/squall-auth, readOnly: true }
      volumes:
        - { name: data, emptyDir: {} }
        - { name: auth, secret: { secretName: squall, defaultMode: 288 } } # 0440
