{{- /* The name of the StatefulSet, of the client Service, and the beginning of all other names. */}}
{{- define "quorate.name" -}}
{{ default (printf "%s-quorate" .Release.Name) .Values.fullnameOverride | trunc 45 | trimSuffix "-" }}
{{- end }}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "quorate.image" -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- define "quorate.serviceAccount" -}}
{{- if and (not (dig "create" true .Values.serviceAccount)) (not .Values.serviceAccount.name) }}
{{- fail "serviceAccount.create is false, so set serviceAccount.name to an existing account" }}
{{- end }}
{{- default (include "quorate.name" .) .Values.serviceAccount.name }}
{{- end }}

{{- /* The Service with the port `admin`. Kubernetes publishes all ports of a NodePort or LoadBalancer. */}}
{{- define "quorate.adminService" -}}
{{ include "quorate.name" . }}{{ if ne .Values.service.type "ClusterIP" }}-admin{{ end }}
{{- end }}

{{- define "quorate.gatewayUrl" -}}
{{- $scheme := ternary "http" "https" (empty .Values.mcpGateway.tlsSecret) }}
{{- $service := printf "%s://%s-gateway.%s.svc:8090" $scheme (include "quorate.name" .) .Release.Namespace }}
{{- with .Values.mcpGateway.host }}{{ $service = printf "https://%s" . }}{{ end }}
{{- default $service .Values.mcpGateway.publicUrl | trimSuffix "/" | trimSuffix "/mcp" }}
{{- end }}

{{- /* Of all pods. `--reuse-values` of an older chart lacks the value. */}}
{{- define "quorate.securityContext" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $ids := dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 }}
{{- range $key, $value := ternary .Values.podSecurityContext $ids (hasKey .Values "podSecurityContext") }}
{{- $_ := set $context $key $value }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $context $key }}{{ end }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{- /* The domain of the pods: pod N is NAME-N.DOMAIN. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "quorate.clusterSecret" -}}
{{ default (printf "%s-cluster" (include "quorate.name" .)) .Values.clusterSecret.existingSecret }}
{{- end }}

{{- define "quorate.tlsSecret" -}}
{{ default (printf "%s-tls" (include "quorate.name" .)) .Values.tls.existingSecret }}
{{- end }}

{{- /* The settings of the server, except those that only new nodes use. */}}
{{- define "quorate.settings" -}}
{{- $name := include "quorate.name" . }}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace }}
{{- $hosts := list }}
{{- range list $name (include "quorate.adminService" .) }}
{{- $long := printf "%s.%s" . $.Release.Namespace }}
{{- $hosts = concat $hosts (list . $long (printf "%s.svc" $long) (printf "%s.svc.cluster.local" $long)) }}
{{- end }}
{{- $hosts = concat $hosts (list "localhost" "127.0.0.1") }}
{{- $host := or (and .Values.ingress.enabled .Values.ingress.host) (and .Values.gateway.enabled .Values.gateway.host) }}
{{- $cluster := dict
  "listen" "[::]:7000"
  "tls" (dict "certificate" "/etc/quorate/tls.crt" "key" "/etc/quorate/tls.key" "authority" "/etc/quorate/ca.crt")
  "secret_file" "/etc/quorate/cluster-secret" "rejoin" true "stateful_set" $name }}
{{- $settings := dict
  "data_dir" "/var/lib/quorate" "listen" "[::]:8080" "admin_listen" "[::]:8081" "stop_delay_s" 5
  "public_url" (ternary (printf "https://%s" $host) (printf "http://%s:8080" $service) (not (empty $host)))
  "cluster" $cluster }}
{{- if .Values.tls.adminSecret }}
{{- $_ := set $settings "admin_tls" (dict "certificate" "/etc/quorate/admin.crt" "key" "/etc/quorate/admin.key") }}
{{- end }}
{{- $settings = mergeOverwrite $settings (deepCopy .Values.settings) }}
{{- $_ := set $settings "allowed_hosts" (concat $hosts (default list .Values.settings.allowed_hosts) | uniq) }}
{{- if (.Values.podIdentity).organization }}
{{- $issuers := include "quorate.issuersWithPods" . | fromYamlArray }}
{{- $_ := set $settings "auth" (set (default dict $settings.auth) "issuers" $issuers) }}
{{- end }}
{{- toYaml $settings }}
{{- end }}

{{- /* What the pods of nodes and of jobs have in common. */}}
{{- define "quorate.podSpec" -}}
serviceAccountName: {{ include "quorate.serviceAccount" . | quote }}
enableServiceLinks: false
securityContext: {{- include "quorate.securityContext" . | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "quorate.volumes" -}}
- name: settings
  projected:
    defaultMode: 0440
    sources:
      - secret: { name: {{ include "quorate.name" . }}-settings }
      - secret:
          name: {{ include "quorate.clusterSecret" . }}
          items: [{ key: secret, path: cluster-secret }]
      - secret:
          name: {{ include "quorate.tlsSecret" . }}
          items: [{ key: ca.crt, path: ca.crt }, { key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
      {{- with .Values.tls.adminSecret }}
      - secret:
          name: {{ . }}
          items: [{ key: tls.crt, path: admin.crt }, { key: tls.key, path: admin.key }]
      {{- end }}
{{- with .Values.extraVolumes }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{- define "quorate.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests: { storage: {{ .Values.persistence.size }} }
{{- end }}

{{- /* `restore` or `recover` while its Job runs instead of the nodes. `--reuse-values` of an older chart has neither value. */}}
{{- define "quorate.maintenance" -}}
{{- if and (.Values.restore).enabled (.Values.recover).enabled }}
{{- fail "set only one of restore.enabled and recover.enabled" }}
{{- else if (.Values.restore).enabled }}restore
{{- else if (.Values.recover).enabled }}recover
{{- end }}
{{- end }}

{{/* Who can connect to the port `admin`. Prometheus usually runs in another namespace, and its alerts would silently end. */}}
{{- define "quorate.adminFrom" -}}
{{- if and .Values.monitoring.serviceMonitor (not .Values.networkPolicy.adminFrom) -}}
{{- fail "monitoring.serviceMonitor needs networkPolicy.adminFrom with the namespace of Prometheus, such as [{podSelector: {}}, {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]" -}}
{{- end -}}
{{- toYaml (.Values.networkPolicy.adminFrom | default (list (dict "podSelector" (dict)))) -}}
{{- end -}}
