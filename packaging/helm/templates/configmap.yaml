{{- if eq (include "squall.mode" .) "cluster" }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
data:
  founding.conf: |
    # Only the founding needs it, so a change restarts no pod.
    cluster-expect {{ include "squall.nodes" . }}
{{- end }}
