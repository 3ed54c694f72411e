# A cluster of three primaries and three replicas. The job joins the nodes once. Pods get new addresses when they
# restart; the nodes tell each other, and clients are given host names.
# The pods need a Secret named `squall` with the key `password`: see docs/kubernetes.md.
apiVersion: v1
kind: Service
metadata: { name: squall-cluster }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: squall-cluster }
  ports: [{ name: redis, port: 6379 }, { name: bus, port: 16379 }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: squall-cluster }
spec:
  podSelector: { matchLabels: { app: squall-cluster } }
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: { matchLabels: { app: squall-cluster } } }]
    # Other pods of this namespace may connect as clients.
    - from: [{ podSelector: {} }]
      ports: [{ port: 6379 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: squall-cluster }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: squall-cluster } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: squall-cluster }
spec:
  serviceName: squall-cluster
  replicas: 6
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: squall-cluster } }
  template:
    metadata: { labels: { app: squall-cluster } }
    spec:
      terminationGracePeriodSeconds: 600
      # On OpenShift, remove `fsGroup`.
      securityContext: { runAsNonRoot: true, fsGroup: 999, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: squall
          image: your-registry/squall:0.6.0
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          args:
            - --cluster-enabled
            - "yes"
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            # Pods of other namespaces find this name as well.
            - $(POD_NAME).squall-cluster.$(POD_NAMESPACE).svc
            - --cluster-preferred-endpoint-type
            - hostname
            - --requirepass-file
            - /etc/squall-auth/password
            - --masterauth-file
            - /etc/squall-auth/password
            - --maxmemory
            - 1gb
            # At SIGTERM a primary hands its slots' role to a replica first.
            - --shutdown-on-sigterm
            - save failover
          ports: [{ name: redis, containerPort: 6379 }, { name: bus, containerPort: 16379 }]
          # 2.25 times maxmemory plus 50 MB: see "Sizing a container" in docs/operations.md.
          resources: { requests: { memory: 2360Mi, cpu: "1" }, limits: { memory: 2360Mi } }
          readinessProbe:
            exec: { command: [/usr/local/bin/squall-server, --ready-check] }
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: auth, mountPath: /etc/squall-auth, readOnly: true }
      volumes: [{ name: auth, secret: { secretName: squall, defaultMode: 288 } }] # 0440
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: squall-cluster-create }
spec:
  backoffLimit: 20
  template:
    spec:
      restartPolicy: OnFailure
      # This image would run as root. On OpenShift, remove `runAsUser`.
      securityContext: { runAsNonRoot: true, runAsUser: 999, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: create
          image: docker.io/library/redis:8.2
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env: [{ name: REDISCLI_AUTH, valueFrom: { secretKeyRef: { name: squall, key: password } } }]
          command:
            - sh
            - -c
            - |
              redis-cli -h squall-cluster-0.squall-cluster cluster info | grep -q cluster_state:ok && exit
              nodes=$(for n in 0 1 2 3 4 5; do echo "$(getent hosts squall-cluster-$n.squall-cluster | cut -d' ' -f1):6379"; done)
              redis-cli --cluster create $nodes --cluster-replicas 1 --cluster-yes
