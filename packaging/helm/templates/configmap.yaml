apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "squall.labels" . | nindent 4 }}
data:
  squall.conf: |
    # Only the founding needs it, so a change restarts no pod.
    cluster-expect {{ int .Values.nodes }}
    {{- include "squall.config" . | nindent 4 }}
