{{- if (.Values.serviceMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "squall.metadata" (dict "root" . "labels" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  # Only the headless Service has this port, so each pod is scraped once, also while it is not ready.
  selector:
    matchLabels: {{- include "squall.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      # The alert rules expect this name. The operator would give the job that of the Service.
      relabelings: [{ action: replace, targetLabel: job, replacement: squall }]
      {{- with .Values.serviceMonitor.interval }}
      interval: {{ . }}
      {{- end }}
{{- end }}
