{{- /* How the gateway and the workers sign in at the nodes. */}}

{{- /* Neither the API of Kubernetes nor another release accepts a token with this audience. */}}
{{- define "quorate.podAudience" -}}
{{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- /* Nobody could publish or approve in an organization without people. A rule that reads a claim can give any organization. */}}
{{- define "quorate.checkPodOrganization" -}}
{{- $ofPods := .Values.podIdentity.organization }}
{{- $ofPeople := list }}
{{- range (.Values.settings.auth).issuers }}
{{- range .identities }}
{{- if eq (toString .kind) "human" }}
{{- $ofPeople = append $ofPeople (toString (default $ofPods (.organization).value)) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $ofPeople (not (has $ofPods $ofPeople)) }}
{{- fail (printf "podIdentity.organization is %q, but no person of settings.auth is in it; set it to %s" $ofPods (uniq $ofPeople | join " or ")) }}
{{- end }}
{{- end }}

{{- /* `settings.auth.issuers` with the rule for pods. An issuer can be listed only once, so an existing entry gets the rule. */}}
{{- define "quorate.issuersWithPods" -}}
{{- $url := required "set podIdentity.issuer to the issuer in: kubectl get --raw /.well-known/openid-configuration" .Values.podIdentity.issuer }}
{{- include "quorate.checkPodOrganization" . }}
{{- $issuers := deepCopy (default list (.Values.settings.auth).issuers) }}
{{- $entry := dict }}
{{- range $issuers }}{{ if eq .issuer $url }}{{ $entry = . }}{{ end }}{{ end }}
{{- if not $entry }}
{{- $account := "/var/run/secrets/kubernetes.io/serviceaccount" }}
{{- $entry = dict "issuer" $url "algorithms" (list "RS256" "ES256" "ES384") "jwks_url" "https://kubernetes.default.svc/openid/v1/jwks"
  "ca_file" (printf "%s/ca.crt" $account) "jwks_token_file" (printf "%s/token" $account) }}
{{- $issuers = append $issuers $entry }}
{{- end }}
{{- $audience := include "quorate.podAudience" . }}
{{- $rule := dict "name" "pods of the chart" "kind" "agent"
  "when" (list (dict "pointer" "/kubernetes.io/namespace" "equals" .Release.Namespace) (dict "pointer" "/aud" "contains" $audience))
  "organization" (dict "value" .Values.podIdentity.organization)
  "id" (dict "pointer" "/kubernetes.io/serviceaccount/name" "prefix" "pod:") }}
{{- $_ := set $entry "audience" (append (default list $entry.audience) $audience) }}
{{- $_ := set $entry "identities" (append (default list $entry.identities) $rule) }}
{{- toYaml $issuers }}
{{- end }}

{{- /* The others take a dict: root, name, labels, and client (the values of the gateway or of a worker). */}}

{{- /* `secret`, `own` (the client's arguments or variables have credentials), `pod`, or nothing. */}}
{{- define "quorate.tokenSource" -}}
{{- if .client.tokenSecret }}secret
{{- else if or (contains "--token-" (join " " .client.args)) (contains "name: QUORATE_TOKEN" (toYaml .client.env)) }}own
{{- else if (.root.Values.podIdentity).organization }}pod
{{- end }}
{{- end }}

{{- /* The volume with the file `token`, if the chart provides one. */}}
{{- define "quorate.tokenVolume" -}}
{{- $source := include "quorate.tokenSource" . }}
{{- if eq $source "secret" -}}
{ name: token, secret: { secretName: {{ quote .client.tokenSecret }}, defaultMode: 0440 } }
{{- else if eq $source "pod" -}}
{ name: token, projected: { sources: [{ serviceAccountToken: { audience: {{ include "quorate.podAudience" .root }}, path: token } }] } }
{{- end }}
{{- end }}

{{- /* The ServiceAccount, if the client needs one and names none. */}}
{{- define "quorate.clientAccount" -}}
{{- if and (eq (include "quorate.tokenSource" .) "pod") (not .client.serviceAccountName) -}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .name }}
  labels: {{- toYaml .labels | nindent 4 }}
{{- end }}
{{- end }}
