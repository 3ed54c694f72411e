{{- include "squall.check" . }}
{{- $memory := printf "%dMi" (add (div (mul .Values.maxmemoryMi 9) 4) 50) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "squall.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ int .Values.nodes }}
  # The first pod is not ready before all have started. Updates still take one pod at a time.
  podManagementPolicy: Parallel
  # Time for all nodes to learn that a pod is back, before the next one goes.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "squall.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "squall.selector" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "squall.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: 600
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          # A pod keeps its volume, and so its zone, for good.
          whenUnsatisfiable: {{ and (eq $.Values.failureDomain "zone") (hasSuffix "zone" .) | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "squall.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: squall
          image: {{ required "image.repository has to name Squall's image in your registry" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: {{ eq .Values.failureDomain "zone" | ternary "metadata.labels['topology.kubernetes.io/zone']" "spec.nodeName" }}
            {{- with .Values.auth.secret }}
            # `squall-server status` reads it, too.
            - { name: REDISCLI_AUTH, valueFrom: { secretKeyRef: { name: {{ quote . }}, key: password } } }
            - { name: NODE_PASSWORD, valueFrom: { secretKeyRef: { name: {{ quote . }}, key: node-password } } }
            {{- end }}
          args:
            - /etc/squall/squall.conf
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "squall.host" . }}
            - --availability-zone
            - $(ZONE)
            {{- if .Values.auth.secret }}
            - --requirepass
            - $(REDISCLI_AUTH)
            # With a user of their own, the nodes still reach each other while the clients' password changes.
            - --masteruser
            - nodes
            - --masterauth
            - $(NODE_PASSWORD)
            - --user
            - nodes
            - "on"
            - ">$(NODE_PASSWORD)"
            - allkeys
            - allchannels
            - allcommands
            {{- end }}
          ports:
            - { name: proxy, containerPort: 6380 }
            - { name: redis, containerPort: 6379 }
            - { name: bus, containerPort: 16379 }
            {{- if .Values.metrics }}
            - { name: metrics, containerPort: 9121 }
            {{- end }}
          resources:
            requests: { memory: {{ $memory }}, cpu: {{ quote .Values.cpu }} }
            limits: { memory: {{ $memory }} }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # A replica is ready when it could take over.
          readinessProbe:
            exec: { command: [/usr/local/bin/squall-server, --ready-check] }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            exec: { command: [/usr/local/bin/squall-server, --health-check] }
            timeoutSeconds: 5
            failureThreshold: 12
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/squall, readOnly: true }
      volumes:
        - { name: config, configMap: { name: {{ .Release.Name }} } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
