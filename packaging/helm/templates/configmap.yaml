{{- if eq (include "squall.mode" .) "cluster" }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
data:
  founding.conf: |
    # Only the founding needs it, so a change restarts no pod.
    cluster-expect {{ int .Values.nodes }}
  squall.conf: |
    # Pods of the charts up to 0.2.0 read this file until an upgrade has replaced them. Later ones have the annotation squall/config.
    cluster-expect {{ int .Values.nodes }}
    {{- include "squall.config" . | nindent 4 }}
{{- end }}
