{{- /*
Before an upgrade changes anything, the new image checks the new configuration and the Secrets. Only Helm itself gets this job:
tools that render the chart would also run it before the first installation, when the Secrets may not exist yet.
*/}}
{{- if .Release.IsUpgrade }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- /* Services must not select this pod, and a sidecar of a service mesh would keep it from ending. */}}
{{- $labels := dict "app.kubernetes.io/name" (printf "%s-check" (include "squall.name" .)) "app.kubernetes.io/instance" .Release.Name "sidecar.istio.io/inject" "false" }}
{{- $annotations := dict "squall/config" (include "squall.config" .) "linkerd.io/inject" "disabled" }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "squall.metadata" (dict "root" . "suffix" "-check" "annotations" $hook) | nindent 2 }}
spec:
  backoffLimit: 0
  # A pod whose image or Secret does not exist never starts. This is within Helm's own timeout.
  activeDeadlineSeconds: 240
  # Helm does not remove a job that has failed, not even when it uninstalls.
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{- merge $labels (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{- merge $annotations (.Values.commonAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "squall.podSettings" . | nindent 6 }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: { nodeAffinity: {{ toJson . }} }
      {{- end }}
      containers:
        - name: check
          {{- include "squall.containerSettings" . | nindent 10 }}
          args: [--check, /etc/squall/squall.conf]
          resources:
            requests: { memory: 128Mi, cpu: 100m }
            limits: { memory: 128Mi }
      volumes:
        - { name: data, emptyDir: {} }
        - name: config
          projected:
            sources:
              - {{ include "squall.configSource" . | fromYaml | toJson }}
        {{- include "squall.volumes" . | nindent 8 }}
{{- end }}
