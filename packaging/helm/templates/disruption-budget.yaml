{{- if ne (include "squall.mode" .) "server" }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "squall.selector" . | nindent 6 }}
{{- end }}
