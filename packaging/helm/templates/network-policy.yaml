{{- if not (.Values.networkPolicy).disabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "squall.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "squall.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The bus has no password.
    - from:
        - podSelector:
            matchLabels: {{- include "squall.selector" . | nindent 14 }}
    - from: {{ (.Values.networkPolicy).clients | default list | toJson }}
      ports:
        - port: 6380
        - port: 6379
        {{- range $name := list "memcached-port" "tls-memcached-port" }}
        {{- with get $.Values.config $name }}
        - port: {{ int . }}
        {{- end }}
        {{- end }}
        {{- if .Values.metrics }}
        - port: 9121
        {{- end }}
{{- end }}
