{{- /* The first nodes create the cluster. Later ones join it through them. */}}
{{- $settings := include "quorate.settings" . | fromYaml }}
{{- if not $settings.backup }}
{{- fail "set settings.backup, such as {url: s3://my-bucket/quorate, key_env: BACKUP_KEY}, or settings.backup=none if you can afford to lose all data" }}
{{- else if and (kindIs "map" $settings.backup) (not $settings.backup.key_env) }}
{{- fail "set settings.backup.key_env to a variable of env with the key, or to none for a backup in plain text" }}
{{- end }}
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
