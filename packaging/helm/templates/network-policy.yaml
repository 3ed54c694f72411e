{{- if not (.Values.networkPolicy).disabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "squall.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Only the pods themselves need the bus of a cluster.
    - from:
        - podSelector:
            matchLabels: {{- include "squall.selector" . | nindent 14 }}
    - from: {{ (.Values.networkPolicy).clients | default list | toJson }}
      ports:
        {{- if ne (include "squall.mode" .) "server" }}
        - port: 6380
        {{- end }}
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
