apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "squall.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # The pods find each other by this name, and none is ready before they have formed a cluster.
  publishNotReadyAddresses: true
  selector: {{- include "squall.selector" . | nindent 4 }}
  ports:
    - { name: proxy, port: 6380 }
    - { name: redis, port: 6379 }
    - { name: bus, port: 16379 }
    {{- if .Values.metrics }}
    - { name: metrics, port: 9121 }
    {{- end }}
{{- with .Values.clientService }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-client
  labels: {{- include "squall.labels" $ | nindent 4 }}
spec:
  type: {{ . }}
  selector: {{- include "squall.selector" $ | nindent 4 }}
  ports: [{ name: proxy, port: 6380 }]
{{- end }}
