apiVersion: v1
kind: Service
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
spec:
  clusterIP: None
  # The pods find each other by this name, and none is ready before they have formed a group or a cluster.
  publishNotReadyAddresses: true
  selector: {{- include "squall.selector" . | nindent 4 }}
  ports: {{- include "squall.ports" . | trim | nindent 4 }}
{{- if .Values.clientService }}
---
apiVersion: v1
kind: Service
metadata: {{- include "squall.metadata" (dict "root" . "suffix" "-client" "annotations" .Values.clientServiceAnnotations) | nindent 2 }}
spec:
  type: {{ .Values.clientService }}
  selector: {{- include "squall.selector" . | nindent 4 }}
  ports:
    - name: {{ eq (include "squall.mode" .) "cluster" | ternary "proxy" "redis" }}
      port: {{ include "squall.servicePort" . }}
      targetPort: {{ include "squall.podPort" . }}
{{- end }}
