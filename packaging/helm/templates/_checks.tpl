{{/* Refuses values that cannot work. */}}
{{- define "squall.checkValues" -}}
{{- $mode := include "squall.mode" . }}
{{- if not (or .Values.auth.secret .Values.auth.disabled) }}
{{- fail "auth.secret has to name a Secret with the keys 'password' and 'node-password'. Or set auth.disabled=true" }}
{{- end }}
{{- if and .Values.auth.secret .Values.auth.disabled }}
{{- fail "auth.secret and auth.disabled contradict each other" }}
{{- end }}
{{- if and (.Values.tls).clientCertificates (not (.Values.tls).secret) }}
{{- fail "tls.clientCertificates needs tls.secret" }}
{{- end }}
{{- if and (.Values.networkPolicy).clients (.Values.networkPolicy).disabled }}
{{- fail "networkPolicy.clients and networkPolicy.disabled contradict each other" }}
{{- end }}
{{- if and (.Values.serviceMonitor).enabled (not .Values.metrics) }}
{{- fail "serviceMonitor.enabled needs metrics=true" }}
{{- end }}
{{- if not (has (kindOf .Values.image.tag) (list "string" "int64" "invalid")) }}
{{- fail "image.tag needs quotes" }}
{{- end }}
{{- $values := dict "maxmemory" "maxmemoryMi" "cluster-expect" "nodes" "cluster-replicas" "replicas" "cluster-groups" "groups" "cluster-replace-after" "replaceAfter" "cluster-whole-databases" "wholeDatabases" "availability-zone" "failureDomain" "metrics-port" "metrics" "group-members" "mode" }}
{{- $fixed := "^((tls-)?(proxy-)?port|cluster-(port|enabled|seeds|drain-persistent|announce-(ip|hostname))|requirepass(-file)?|(master|primary)(user|auth(-file)?)|tls-(cluster|replication|auth-clients|(ca-)?cert-file|key-file)|dir|daemonize)$" }}
{{- range $name := keys .Values.config | sortAlpha }}
{{- with get $values (lower $name) }}
{{- fail (printf "set %s in place of config.%s" . $name) }}
{{- end }}
{{- if regexMatch $fixed (lower $name) }}
{{- fail (printf "config.%s is set by the chart" $name) }}
{{- end }}
{{- $hasClearRule := and (eq (lower $name) "user") (regexMatch `[\s"'][<>]` (get $.Values.config $name | toString)) }}
{{- if or $hasClearRule (hasSuffix "-pass" (lower $name)) }}
{{- fail (printf "config.%s has a password, which anyone who may see the pods could read. Give a user the password's hash, or password-file=/etc/squall-auth/KEY for a further key of auth.secret" $name) }}
{{- end }}
{{- $isOff := has (get $.Values.config $name | toString | lower) (list "no" "false") }}
{{- if and (eq (lower $name) "appendonly") $isOff (or (eq $mode "group") $.Values.groups) }}
{{- fail (printf "config.%s cannot be off in a group: a member without the append-only file does not start" $name) }}
{{- end }}
{{- if and (ne $mode "server") (has (lower $name) (list "replicaof" "slaveof")) }}
{{- fail (printf "config.%s needs mode=server: the pods of a %s choose their primaries themselves" $name $mode) }}
{{- end }}
{{- end }}
{{- if eq $mode "cluster" }}
{{- include "squall.checkCluster" . }}
{{- else }}
{{- include "squall.checkNoClusterValues" . }}
{{- end }}
{{- end }}

{{- define "squall.checkCluster" -}}
{{- $nodes := int (include "squall.nodes" .) }}
{{- $hasReplicas := not (kindIs "invalid" .Values.replicas) }}
{{- $suitsGroups := or (not $hasReplicas) (has (int .Values.replicas) (list 2 4 6)) }}
{{- $hasLog := true }}
{{- range $name, $value := .Values.config }}
{{- if and (eq (lower $name) "appendonly") (has (toString $value | lower) (list "no" "false")) }}
{{- $hasLog = false }}
{{- end }}
{{- end }}
{{- $groups := kindIs "bool" .Values.groups | ternary .Values.groups (and $suitsGroups $hasLog (ge $nodes 3)) }}
{{- $replicas := $hasReplicas | ternary (int .Values.replicas) (ternary 2 1 $groups) }}
{{- if and $groups (not $suitsGroups) }}
{{- fail "groups need 2, 4 or 6 replicas" }}
{{- end }}
{{- if le $nodes $replicas }}
{{- fail "a shard needs more nodes than it has replicas" }}
{{- end }}
{{- if and (not $groups) $replicas (lt $nodes (mul 3 (add1 $replicas))) }}
{{- fail (printf "a failover needs three shards: raise nodes to %d, lower replicas, or choose groups" (mul 3 (add1 $replicas))) }}
{{- end }}
{{- end }}

{{/* `--reuse-values` brings the defaults of earlier charts, so 6 nodes and 1 replica pass. */}}
{{- define "squall.checkNoClusterValues" -}}
{{- $pods := int (include "squall.pods" .) }}
{{- if not (has (int .Values.nodes) (list 0 6 $pods)) }}
{{- fail (printf "mode=%s has a fixed size of %d. Only mode=cluster takes other numbers of nodes" .Values.mode $pods) }}
{{- end }}
{{- if not (or (kindIs "invalid" .Values.replicas) (has (int .Values.replicas) (list 1 (int (sub $pods 1))))) }}
{{- fail "replicas needs mode=cluster" }}
{{- end }}
{{- range $name := list "groups" "wholeDatabases" }}
{{- if get $.Values $name }}
{{- fail (printf "%s needs mode=cluster" $name) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses changes that what is installed cannot follow. `helm template` sees nothing installed, and so refuses none. */}}
{{- define "squall.checkChanges" -}}
{{- $name := include "squall.fullname" . }}
{{- $mode := include "squall.mode" . }}
{{- $kubectl := printf "kubectl --namespace %s" .Release.Namespace }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}

{{- /* Volumes outlive a release. */}}
{{- $claim := dict }}
{{- if $running }}
{{- $claim = first $running.spec.volumeClaimTemplates }}
{{- else }}
{{- $claim = lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}
{{- end }}
{{- $formerMode := dig "metadata" "annotations" "squall/mode" "cluster" $claim }}
{{- if and $claim (ne $mode $formerMode) }}
{{- fail (printf "the volumes of %s hold the data of mode=%s. Set mode=%s, or install mode=%s under another name and copy the data" $name $formerMode $formerMode $mode) }}
{{- end }}

{{- if $running }}
{{- $pod := $running.spec.template.spec }}
{{- $mounted := dict }}
{{- range $pod.volumes }}
{{- $_ := set $mounted .name true }}
{{- end }}
{{- range $feature := list "auth" "tls" }}
{{- $isWanted := not (empty (get $.Values $feature | default dict).secret) }}
{{- if and (ne $mode "server") (ne $isWanted (hasKey $mounted $feature)) }}
{{- fail (printf "pods with and without %s.secret cannot work together, so all have to stop for this change. Run '%s delete statefulset %s --cascade=foreground', and upgrade again. The volumes keep the data" $feature $kubectl $name) }}
{{- end }}
{{- end }}

{{- $formerSize := $claim.spec.resources.requests.storage }}
{{- if ne (include "squall.bytes" $formerSize) (include "squall.bytes" .Values.storage.size) }}
{{- fail (printf "Kubernetes cannot change the storage.size of a StatefulSet, which is %s. To enlarge the volumes, set spec.resources.requests.storage in each claim data-%s-N, run '%s delete statefulset %s --cascade=orphan', and upgrade again. The pods keep running" $formerSize $name $kubectl $name) }}
{{- end }}
{{- $formerClass := $claim.spec.storageClassName | default "" }}
{{- if ne $formerClass (.Values.storage.className | default "") }}
{{- fail (printf "volumes cannot change their storage.className, which is '%s'. Keep it, or install under another name and copy the data" $formerClass) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The bytes of a quantity. Kubernetes rewrites quantities: 1.5Gi comes back as 1536Mi. */}}
{{- define "squall.bytes" -}}
{{- $decimal := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 }}
{{- $binary := dict "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 }}
{{- $number := regexFind "^[0-9.]+" . }}
{{- $unit := get (merge $decimal $binary) (trimPrefix $number .) }}
{{- mulf $number $unit | int64 }}
{{- end }}
