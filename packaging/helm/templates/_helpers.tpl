{{- define "squall.selector" -}}
app.kubernetes.io/name: squall
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "squall.labels" -}}
{{ include "squall.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{- define "squall.host" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The parameters whose change restarts the pods. */}}
{{- define "squall.config" -}}
proxy-port 6380
cluster-enabled yes
cluster-seeds {{ include "squall.host" . }}:6379
cluster-replicas {{ .Values.replicas }}
cluster-groups {{ ternary "yes" "no" .Values.groups }}
cluster-replace-after {{ .Values.replaceAfter }}
{{- with .Values.wholeDatabases }}
cluster-whole-databases {{ join " " . }}
{{- end }}
cluster-preferred-endpoint-type hostname
appendonly yes
maxmemory {{ int64 .Values.maxmemoryMi }}mb
# A primary hands its role to a replica before it ends.
shutdown-on-sigterm save failover
{{- if .Values.metrics }}
metrics-port 9121
metrics-bind *
{{- end }}
{{- range $name, $value := .Values.config }}
{{- if kindIs "bool" $value }}
{{ $name }} {{ ternary "yes" "no" $value }}
{{- else if kindIs "string" $value }}
{{ $name }} {{ $value | default "\"\"" }}
{{- else }}
{{ $name }} {{ int64 $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "squall.check" -}}
{{- $nodes := int .Values.nodes }}
{{- if not (or .Values.auth.secret .Values.auth.disabled) }}
{{- fail "auth.secret has to name a Secret with the keys 'password' and 'node-password'. Or set auth.disabled=true" }}
{{- end }}
{{- if le $nodes (int .Values.replicas) }}
{{- fail "a shard needs more nodes than it has replicas" }}
{{- end }}
{{- if and .Values.groups (not (has (int .Values.replicas) (list 2 4 6))) }}
{{- fail "groups need 2, 4 or 6 replicas" }}
{{- end }}
{{/* Kubernetes would end the last pods at once, and with them perhaps all copies of a shard. */}}
{{- $running := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) | int }}
{{- if and (lt $nodes $running) (not .Values.drained) }}
{{- fail (printf "send CLUSTER DRAIN to %s-%d and the pods after it, wait until they have left, and add --set drained=true" .Release.Name $nodes) }}
{{- end }}
{{- end }}
