{{- include "squall.check" . }}
{{- $memory := printf "%dMi" (add (div (mul .Values.maxmemoryMi 9) 4) 50) }}
{{- $secrets := dict "auth" .Values.auth.secret "tls" (.Values.tls).secret }}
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
      # A year: a pod that drains may have the only copy of its keys, so no deadline may end it.
      terminationGracePeriodSeconds: 31536000
      serviceAccountName: {{ .Release.Name }}
      automountServiceAccountToken: true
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
            # The server then says in its log that the chart is a preview.
            - { name: SQUALL_HELM_CHART, value: "1" }
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: {{ eq .Values.failureDomain "zone" | ternary "metadata.labels['topology.kubernetes.io/zone']" "spec.nodeName" }}
          args:
            - /etc/squall/squall.conf
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "squall.host" . }}
            - --availability-zone
            - $(ZONE)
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
          # Pauses, and drains a pod that lies beyond `nodes`.
          lifecycle:
            preStop:
              exec:
                command: [/usr/local/bin/squall-server, --pre-stop, {{ .Values.stopPauseSeconds | default 10 | int | quote }}, /etc/squall/squall.conf]
          # A replica is ready when it could take over.
          readinessProbe:
            exec: { command: [/usr/local/bin/squall-server, --ready-check] }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            exec: { command: [/usr/local/bin/squall-server, --health-check] }
            timeoutSeconds: 5
            failureThreshold: 12
            terminationGracePeriodSeconds: 600
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/squall, readOnly: true }
            {{- range $name, $secret := $secrets }}
            {{- if $secret }}
            - { name: {{ $name }}, mountPath: /etc/squall-{{ $name }}, readOnly: true }
            {{- end }}
            {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ .Release.Name }} } }
        {{- range $name, $secret := $secrets }}
        {{- if $secret }}
        - { name: {{ $name }}, secret: { secretName: {{ quote $secret }}, defaultMode: 288 } } # 0440
        {{- end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
