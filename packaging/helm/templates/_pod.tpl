{{/* What the servers' pods have in common with the pod that checks an upgrade. */}}

{{- define "squall.podSettings" -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* The group gives any user access to the volumes. OpenShift chooses one itself, and refuses others. */}}
{{- if not (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
{{- $_ := set $security "fsGroup" 999 }}
{{- end }}
{{- range $name, $value := .Values.podSecurityContext }}
{{- $_ := set $security $name $value }}
{{- end -}}
enableServiceLinks: false
securityContext: {{ toJson $security }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "squall.containerSettings" -}}
image: {{ required "image.repository has to name Squall's image in your registry" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: data, mountPath: /data }
  - { name: config, mountPath: /etc/squall, readOnly: true }
  - { name: run, mountPath: /run/squall }
  {{- range $name, $secret := dict "auth" .Values.auth.secret "tls" (.Values.tls).secret }}
  {{- if $secret }}
  - { name: {{ $name }}, mountPath: /etc/squall-{{ $name }}, readOnly: true }
  {{- end }}
  {{- end }}
{{- end }}

{{/* All volumes but `data` and `config`. */}}
{{- define "squall.volumes" -}}
- { name: run, emptyDir: {} }
{{- range $name, $secret := dict "auth" .Values.auth.secret "tls" (.Values.tls).secret }}
{{- if $secret }}
- { name: {{ $name }}, secret: { secretName: {{ quote $secret }}, defaultMode: 288 } } # 0440
{{- end }}
{{- end }}
{{- end }}

{{/*
Makes a file of the pod's own annotation. A ConfigMap would change under all running pods at once, and a wrong line in it
would keep each of them from restarting.
*/}}
{{- define "squall.configSource" -}}
downwardAPI:
  items:
    - { path: squall.conf, fieldRef: { fieldPath: "metadata.annotations['squall/config']" } }
{{- end }}
