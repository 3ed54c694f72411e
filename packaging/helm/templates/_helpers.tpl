{{/* Names, labels and sizes. `--reuse-values` brings no defaults for values that an earlier chart lacked, so templates give them. */}}

{{- define "squall.mode" -}}
{{ .Values.mode }}
{{- end }}

{{- define "squall.pods" -}}
{{- if eq (include "squall.mode" .) "cluster" }}
{{- include "squall.nodes" . }}
{{- else }}
{{- get (dict "server" 1 "group" 3) (include "squall.mode" .) }}
{{- end }}
{{- end }}

{{/* A default would shrink the clusters of earlier charts, which had six pods by theirs. */}}
{{- define "squall.nodes" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "squall.fullname" .) }}
{{- $nodes := .Values.nodes | default (dig "spec" "replicas" 0 $running) | int }}
{{- if not $nodes }}
{{- fail "mode=cluster needs nodes: 3 to begin with, or the size of a cluster that runs already, which was 6 by default" }}
{{- end }}
{{- $nodes }}
{{- end }}

{{/* The default has to stay the name of the release: the volumes of installed releases are named after it. */}}
{{- define "squall.fullname" -}}
{{- $name := .Release.Name }}
{{- $alias := and (not .Chart.IsRoot) (ne .Chart.Name "squall") | ternary .Chart.Name "" }}
{{- with .Values.nameOverride | default $alias }}
{{- $name = printf "%s-%s" $name . }}
{{- end }}
{{- $name = .Values.fullnameOverride | default $name }}
{{- /* A label of each pod has this name and a hash of 11 characters, and may have 63. */}}
{{- if gt (len $name) 52 }}
{{- fail (printf "the name %s is too long for a StatefulSet: set a shorter fullnameOverride" $name) }}
{{- end }}
{{- if not (regexMatch "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$" $name) }}
{{- fail (printf "the name %s does not suit a Service: set a fullnameOverride of lower-case letters, digits and inner hyphens" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* Two copies of this chart in one release must not select each other's pods, whichever override tells them apart. */}}
{{- define "squall.name" -}}
{{- $fullname := include "squall.fullname" . }}
{{- .Values.nameOverride | default (eq $fullname .Release.Name | ternary "squall" $fullname) }}
{{- end }}

{{- define "squall.host" -}}
{{ include "squall.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The port of a pod at which plain clients reach all data. */}}
{{- define "squall.podPort" -}}
{{ eq (include "squall.mode" .) "server" | ternary 6379 6380 }}
{{- end }}

{{- define "squall.servicePort" -}}
{{ eq (include "squall.mode" .) "cluster" | ternary 6380 6379 }}
{{- end }}

{{/* The names and numbers of a pod's ports. */}}
{{- define "squall.ports" -}}
{{- $mode := include "squall.mode" . }}
{{- if ne $mode "server" }}
- { name: proxy, port: 6380 }
{{- end }}
- { name: redis, port: 6379 }
{{- if eq $mode "cluster" }}
- { name: bus, port: 16379 }
{{- end }}
{{- if .Values.metrics }}
- { name: metrics, port: 9121 }
{{- end }}
{{- end }}

{{/* The selector of a StatefulSet is immutable, so these labels can never change. */}}
{{- define "squall.selector" -}}
app.kubernetes.io/name: {{ include "squall.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The chart's own labels win over `commonLabels`. */}}
{{- define "squall.labels" -}}
{{- $labels := include "squall.selector" . | fromYaml }}
{{- $_ := set $labels "app.kubernetes.io/managed-by" .Release.Service }}
{{- $_ := set $labels "app.kubernetes.io/version" .Chart.AppVersion }}
{{- $_ := set $labels "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") }}
{{- merge $labels (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/*
The metadata of a resource. It takes a dictionary with the context as `root`, and optionally a `suffix` of the name, and
further `labels` and `annotations`.
*/}}
{{- define "squall.metadata" -}}
name: {{ print (include "squall.fullname" .root) (.suffix | default "") | quote }}
namespace: {{ .root.Release.Namespace | quote }}
labels: {{- merge (dict) (.labels | default dict) (include "squall.labels" .root | fromYaml) | toYaml | nindent 2 }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
