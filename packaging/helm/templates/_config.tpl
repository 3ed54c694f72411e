{{/* The server's configuration. A change of it restarts the pods. */}}
{{- define "squall.config" -}}
{{- $mode := include "squall.mode" . -}}
{{- if (.Values.tls).secret -}}
port 0
tls-port 6379
{{- if ne $mode "server" }}
tls-proxy-port 6380
tls-replication yes
{{- end }}
{{- if eq $mode "cluster" }}
tls-cluster yes
{{- end }}
tls-cert-file /etc/squall-tls/tls.crt
tls-key-file /etc/squall-tls/tls.key
tls-ca-cert-file /etc/squall-tls/ca.crt
tls-auth-clients {{ .Values.tls.clientCertificates | default false | ternary "yes" "no" }}
tls-auto-reload-interval 60
{{- else -}}
port 6379
{{- if ne $mode "server" }}
proxy-port 6380
{{- end }}
{{- end }}
{{- if .Values.auth.secret }}
requirepass-file /etc/squall-auth/password
{{- if ne $mode "server" }}
# With a user of their own, the nodes still reach each other while the clients' password changes.
user nodes on password-file=/etc/squall-auth/node-password allkeys allchannels allcommands
masteruser nodes
masterauth-file /etc/squall-auth/node-password
{{- end }}
{{- else }}
protected-mode no
{{- end }}
{{- if eq $mode "group" }}
group-members {{- range until 3 }} {{ include "squall.fullname" $ }}-{{ . }}.{{ include "squall.host" $ }}:6379{{ end }}
{{- end }}
{{- if eq $mode "cluster" }}
cluster-enabled yes
cluster-seeds {{ include "squall.host" . }}:6379
{{- /* Without these two lines a cluster stays what it is, so an upgrade of the chart converts none. */}}
{{- if not (kindIs "invalid" .Values.replicas) }}
cluster-replicas {{ .Values.replicas }}
{{- end }}
{{- if kindIs "bool" .Values.groups }}
cluster-groups {{ ternary "yes" "no" .Values.groups }}
{{- end }}
cluster-replace-after {{ .Values.replaceAfter }}
{{- with .Values.wholeDatabases }}
cluster-whole-databases {{ join " " . }}
{{- end }}
cluster-preferred-endpoint-type hostname
# A pod that starts is wanted, whatever its volume has been through.
cluster-drain-persistent no
# A primary hands its role to a replica before it ends.
shutdown-on-sigterm save failover
{{- end }}
appendonly yes
maxmemory {{ int64 .Values.maxmemoryMi }}mb
{{- if .Values.metrics }}
metrics-port 9121
metrics-bind *
{{- end }}
{{- range $name, $value := .Values.config }}
{{- if kindIs "bool" $value }}
{{ $name }} {{ ternary "yes" "no" $value }}
{{- else if kindIs "slice" $value }}
{{- range $value }}
{{ $name }} {{ . }}
{{- end }}
{{- else if kindIs "string" $value }}
{{ $name }} {{ $value | default "\"\"" }}
{{- else }}
{{ $name }} {{ int64 $value }}
{{- end }}
{{- end }}
{{- end }}
