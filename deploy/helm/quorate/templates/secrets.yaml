{{- /* Users of Argo CD create these Secrets once by hand. They have the label by which it may find its own objects. */}}
{{- $unmanaged := dict "argocd.argoproj.io/sync-options" "Prune=false" "argocd.argoproj.io/compare-options" "IgnoreExtraneous" }}
{{- if not .Values.clusterSecret.existingSecret }}
{{- $name := include "quorate.clusterSecret" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{- toYaml $unmanaged | nindent 4 }}
data:
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $old }}
---
{{- end }}
{{- if not (or .Values.tls.existingSecret .Values.tls.certManager) }}
{{- /*
Each upgrade signs a new certificate, which nodes use without a restart. A new authority takes three upgrades, so that nodes
never meet a certificate that they do not trust yet:

1. With the new value of `tls.authority`: the nodes also trust the new authority.
2. They use a certificate of the new authority.
3. They no longer trust the old authority.
*/}}
{{- $name := include "quorate.tlsSecret" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $wanted := toString .Values.tls.authority }}
{{- $known := dig "metadata" "annotations" "quorate/authority" "" $old }}
{{- $signer := dig "metadata" "annotations" "quorate/signer" "" $old }}
{{- $authority := dict }}
{{- if eq $known $wanted }}
{{- $authority = buildCustomCert (index $old.data "authority.crt") (index $old.data "authority.key") }}
{{- else }}
{{- $authority = genCAWithKey (printf "%s %s" (include "quorate.name" .) $wanted) 36500 (genPrivateKey "ecdsa") }}
{{- end }}
{{- $trusted := $authority.Cert }}
{{- if and $old (ne $signer $wanted) }}
{{- $trusted = printf "%s%s" (ternary "" $authority.Cert (eq $known $wanted)) (index $old.data "ca.crt" | b64dec) }}
{{- end }}
{{- $certificate := dict }}
{{- if and $old (ne $known $wanted) }}
{{- $certificate = dict "Cert" (index $old.data "tls.crt" | b64dec) "Key" (index $old.data "tls.key" | b64dec) }}
{{- else }}
{{- $hosts := list (printf "*.%s" (include "quorate.domain" .)) }}
{{- $certificate = genSignedCertWithKey (include "quorate.name" .) nil $hosts 3650 $authority (genPrivateKey "ecdsa") }}
{{- $signer = $wanted }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    {{- toYaml $unmanaged | nindent 4 }}
    quorate/authority: {{ $wanted | quote }}
    quorate/signer: {{ $signer | quote }}
data:
  authority.crt: {{ $authority.Cert | b64enc }}
  authority.key: {{ $authority.Key | b64enc }}
  ca.crt: {{ $trusted | b64enc }}
  tls.crt: {{ $certificate.Cert | b64enc }}
  tls.key: {{ $certificate.Key | b64enc }}
{{- end }}
