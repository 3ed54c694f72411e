{{- if eq (include "squall.mode" .) "cluster" }}
{{- $name := include "squall.fullname" . }}
# A pod that is about to end reads the size of its StatefulSet, and nothing else.
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ quote $name }}], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "squall.metadata" (dict "root" .) | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ quote $name }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
