{{- /* The first nodes create the cluster. Later ones join it through them. */}}
{{- $settings := include "quorate.settings" . | fromYaml }}
{{- $initial := min .Values.replicaCount 3 | int }}
{{- $join := list }}
{{- range until $initial }}
{{- $join = append $join (printf "%s-%d.%s:7000" (include "quorate.name" $) . (include "quorate.domain" $)) }}
{{- end }}
{{- $cluster := merge $settings.cluster (dict "bootstrap_expect" $initial "join" $join) }}
# A Secret, because the URL of a channel or a webhook can be a credential.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.name" . }}-settings
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  quorate.yaml: {{ toYaml $settings | b64enc }}
