{{- $name := include "quorate.name" . }}
{{- /* The server's own limit, rounded up to MiB: an upload in base64, and 1 MiB for the rest of the request. */}}
{{- $upload := int64 (default 10485760 .Values.settings.upload_bytes_max) }}
{{- $body := printf "%dm" (add (div (add (div (mul $upload 4) 3) 1048575) 1048576) 1) }}
{{- /* The time-outs limit silence. A call takes 40 s at most, and a subscription sends something every 30 s. */}}
{{- $routes := list (dict "name" $name "port" 8080 "body" $body "seconds" "120") }}
{{- if and (.Values.mcpGateway).enabled (.Values.mcpGateway).host }}
{{- if not (or .Values.ingress.enabled .Values.gateway.enabled) }}
{{- fail "mcpGateway.host needs ingress.enabled or gateway.enabled" }}
{{- else if .Values.mcpGateway.tlsSecret }}
{{- fail "the route of mcpGateway.host sends plain HTTP to the pods; remove mcpGateway.tlsSecret, or write your own route" }}
{{- end }}
{{- /* By default, a tool can take five minutes. */}}
{{- $routes = append $routes (dict "name" (printf "%s-gateway" $name) "port" 8090 "body" "16m" "seconds" "360" "host" .Values.mcpGateway.host) }}
{{- end }}
{{- /* The Ingresses share a Secret. cert-manager fills it for only one of them, so each names all hosts. */}}
{{- $hosts := list }}
{{- range $routes }}
{{- $hosts = append $hosts (default $.Values.ingress.host .host | quote) }}
{{- end }}
{{- range $routes }}
{{- if $.Values.ingress.enabled }}
{{- $host := default $.Values.ingress.host .host | required "Set ingress.host to the host name of the server." | quote }}
{{- $annotations := dict
  "nginx.ingress.kubernetes.io/proxy-body-size" .body "nginx.ingress.kubernetes.io/proxy-read-timeout" .seconds
  "nginx.org/client-max-body-size" .body "nginx.org/proxy-read-timeout" (printf "%ss" .seconds)
  "haproxy.router.openshift.io/timeout" (printf "%ss" .seconds) }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .name }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  annotations: {{- mergeOverwrite $annotations (default dict $.Values.ingress.annotations) | toYaml | nindent 4 }}
spec:
  {{- with $.Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with $.Values.ingress.tlsSecret }}
  tls: [{ hosts: [{{ join ", " $hosts }}], secretName: {{ . }} }]
  {{- end }}
  rules:
    - host: {{ $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: {{ .name }}, port: { name: http } } }
{{- end }}
{{- if $.Values.gateway.enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ .name }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
spec:
  parentRefs: {{- toYaml $.Values.gateway.parentRefs | nindent 4 }}
  hostnames: [{{ default $.Values.gateway.host .host | required "Set gateway.host to the host name of the server." | quote }}]
  rules:
    - backendRefs: [{ name: {{ .name }}, port: {{ .port }} }]
      {{- with dig "timeout" "0s" $.Values.gateway }}
      timeouts: { request: {{ quote . }} }
      {{- end }}
{{- end }}
{{- end }}
