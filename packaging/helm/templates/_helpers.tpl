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
{{- if (.Values.tls).secret -}}
port 0
tls-port 6379
tls-proxy-port 6380
tls-cluster yes
tls-replication yes
tls-cert-file /etc/squall-tls/tls.crt
tls-key-file /etc/squall-tls/tls.key
tls-ca-cert-file /etc/squall-tls/ca.crt
tls-auth-clients {{ .Values.tls.clientCertificates | default false | ternary "yes" "no" }}
tls-auto-reload-interval 60
{{- else -}}
proxy-port 6380
{{- end }}
{{- if .Values.auth.secret }}
requirepass-file /etc/squall-auth/password
# With a user of their own, the nodes still reach each other while the clients' password changes.
user nodes on password-file=/etc/squall-auth/node-password allkeys allchannels allcommands
masteruser nodes
masterauth-file /etc/squall-auth/node-password
{{- end }}
cluster-enabled yes
cluster-seeds {{ include "squall.host" . }}:6379
cluster-replicas {{ .Values.replicas }}
cluster-groups {{ ternary "yes" "no" .Values.groups }}
cluster-replace-after {{ .Values.replaceAfter }}
{{- with .Values.wholeDatabases }}
cluster-whole-databases {{ join " " . }}
{{- end }}
cluster-preferred-endpoint-type hostname
# A pod that starts is wanted, whatever its volume has been through.
cluster-drain-persistent no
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
{{- if and .Values.auth.secret .Values.auth.disabled }}
{{- fail "auth.secret and auth.disabled contradict each other" }}
{{- end }}
{{- if and (.Values.tls).clientCertificates (not (.Values.tls).secret) }}
{{- fail "tls.clientCertificates needs tls.secret" }}
{{- end }}
{{- if and (.Values.networkPolicy).clients (.Values.networkPolicy).disabled }}
{{- fail "networkPolicy.clients and networkPolicy.disabled contradict each other" }}
{{- end }}
{{- if not (has (kindOf .Values.image.tag) (list "string" "int64" "invalid")) }}
{{- fail "image.tag needs quotes" }}
{{- end }}
{{- $values := dict "maxmemory" "maxmemoryMi" "cluster-expect" "nodes" "cluster-replicas" "replicas" "cluster-groups" "groups" "cluster-replace-after" "replaceAfter" "cluster-whole-databases" "wholeDatabases" "availability-zone" "failureDomain" "metrics-port" "metrics" }}
{{- $fixed := "^((tls-)?(proxy-)?port|cluster-(port|enabled|seeds|drain-persistent|announce-(ip|hostname))|requirepass(-file)?|(master|primary)(user|auth(-file)?)|tls-(cluster|replication|auth-clients|(ca-)?cert-file|key-file)|dir|daemonize)$" }}
{{- range $name := keys .Values.config | sortAlpha }}
{{- with get $values (lower $name) }}
{{- fail (printf "set %s in place of config.%s" . $name) }}
{{- end }}
{{- if regexMatch $fixed (lower $name) }}
{{- fail (printf "config.%s is set by the chart" $name) }}
{{- end }}
{{- end }}
{{- if le $nodes (int .Values.replicas) }}
{{- fail "a shard needs more nodes than it has replicas" }}
{{- end }}
{{- if and (not .Values.groups) .Values.replicas (lt $nodes (mul 3 (add1 .Values.replicas))) }}
{{- fail (printf "a failover needs three shards: raise nodes to %d, lower replicas, or choose groups" (mul 3 (add1 .Values.replicas))) }}
{{- end }}
{{- if and .Values.groups (not (has (int .Values.replicas) (list 2 4 6))) }}
{{- fail "groups need 2, 4 or 6 replicas" }}
{{- end }}
{{/* The pods of earlier charts have no hook that drains them. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if and (lt $nodes (dig "spec" "replicas" 0 $running | int)) (not (dig "spec" "template" "spec" "serviceAccountName" "" $running)) }}
{{- fail "upgrade the chart first, and lower nodes when all pods have restarted" }}
{{- end }}
{{- end }}
