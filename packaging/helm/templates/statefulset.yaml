{{- include "squall.checkValues" . }}
{{- include "squall.checkChanges" . }}
{{- $name := include "squall.fullname" . }}
{{- $mode := include "squall.mode" . }}
{{- $isCluster := eq $mode "cluster" }}
{{- $selector := include "squall.selector" . | fromYaml }}
{{- $memory := printf "%dMi" (add (div (mul .Values.maxmemoryMi 9) 4) 50) }}
{{- $pauseSeconds := .Values.stopPauseSeconds | default 10 | int }}
{{- $drainSeconds := .Values.drainTimeoutSeconds | default 3600 | int }}
{{- $saveSeconds := 600 }}
{{- $socket := "/run/squall/squall.sock" }}
{{- $config := include "squall.config" . }}
{{- if $isCluster }}
{{- $config = printf "include /etc/squall/founding.conf\n%s" $config }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ include "squall.pods" . }}
  # The first pod is not ready before all have started. Updates still take one pod at a time.
  podManagementPolicy: Parallel
  {{- if ne $mode "server" }}
  # Time for all nodes to learn that a pod is back, before the next one goes.
  minReadySeconds: 10
  {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      {{- /* Without the chart's version, so that a new chart alone restarts no pod. */}}
      labels: {{- merge (dict) $selector (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{- merge (dict "squall/config" $config) (.Values.podAnnotations | default dict) (.Values.commonAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      # The hook gives up in time for the server to save its data.
      terminationGracePeriodSeconds: {{ add $pauseSeconds (ternary $drainSeconds 0 $isCluster) $saveSeconds }}
      {{- if $isCluster }}
      serviceAccountName: {{ quote $name }}
      {{- end }}
      automountServiceAccountToken: {{ $isCluster }}
      {{- include "squall.podSettings" . | nindent 6 }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range .Values.topologySpreadConstraints }}
        - {{ hasKey . "labelSelector" | ternary . (merge (dict "labelSelector" (dict "matchLabels" $selector)) .) | toJson }}
        {{- else }}
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          # A pod keeps its volume, and so its zone, for good.
          whenUnsatisfiable: {{ and (eq $.Values.failureDomain "zone") (hasSuffix "zone" .) | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
        {{- end }}
        {{- end }}
      containers:
        - name: squall
          {{- include "squall.containerSettings" . | nindent 10 }}
          {{- if $isCluster }}
          env:
            - { name: SQUALL_DRAIN_TIMEOUT, value: {{ quote $drainSeconds }} }
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: {{ eq .Values.failureDomain "zone" | ternary "metadata.labels['topology.kubernetes.io/zone']" "spec.nodeName" }}
          {{- end }}
          args:
            - /etc/squall/squall.conf
            - --unixsocket
            - {{ $socket }}
            {{- if $isCluster }}
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "squall.host" . }}
            - --availability-zone
            - $(ZONE)
            {{- end }}
          ports:
            {{- range include "squall.ports" . | fromYamlArray }}
            - { name: {{ .name }}, containerPort: {{ .port }} }
            {{- end }}
          resources:
            requests: { memory: {{ $memory }}, cpu: {{ quote .Values.cpu }} }
            limits: { memory: {{ $memory }} }
          {{- if ne $mode "server" }}
          # Pauses, and drains a cluster's pod that lies beyond `nodes`.
          lifecycle:
            preStop:
              exec:
                command: [/usr/local/bin/squall-server, --pre-stop, {{ quote $pauseSeconds }}, /etc/squall/squall.conf]
          {{- end }}
          # At the socket the probes need no configuration and no certificate, so no mistake in a Secret fails them.
          # A replica is ready when it could take over.
          readinessProbe:
            exec: { command: [/usr/local/bin/squall-server, --ready-check, --port, "0", --unixsocket, {{ $socket }}] }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            exec: { command: [/usr/local/bin/squall-server, --health-check, --port, "0", --unixsocket, {{ $socket }}] }
            timeoutSeconds: 5
            failureThreshold: 12
            terminationGracePeriodSeconds: {{ $saveSeconds }}
      volumes:
        - name: config
          projected:
            sources:
              - {{ include "squall.configSource" . | fromYaml | toJson }}
              {{- if $isCluster }}
              - configMap: { name: {{ quote $name }}, items: [{ key: founding.conf, path: founding.conf }] }
              {{- end }}
        {{- include "squall.volumes" . | nindent 8 }}
  # These are immutable, so they get no labels. The claims of a cluster have never had the annotation.
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- if not $isCluster }}
        annotations: { squall/mode: {{ $mode }} }
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
