{{- $name := include "quorate.name" . }}
{{- if .Values.ingress.enabled }}
{{- /* The server's own limit, rounded up to MiB: an upload in base64, and 1 MiB for the rest of the request. */}}
{{- $upload := int64 (default 10485760 .Values.settings.upload_bytes_max) }}
{{- $body := printf "%dm" (add (div (add (div (mul $upload 4) 3) 1048575) 1048576) 1) }}
{{- /* The time-outs limit silence. A call takes 40 s at most, and a subscription sends something every 30 s. */}}
{{- $annotations := dict
  "nginx.ingress.kubernetes.io/proxy-body-size" $body "nginx.ingress.kubernetes.io/proxy-read-timeout" "120"
  "nginx.org/client-max-body-size" $body "nginx.org/proxy-read-timeout" "120s"
  "haproxy.router.openshift.io/timeout" "120s" }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{- mergeOverwrite $annotations (default dict .Values.ingress.annotations) | toYaml | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls: [{ hosts: [{{ $.Values.ingress.host | quote }}], secretName: {{ . }} }]
  {{- end }}
  rules:
    - host: {{ required "Set ingress.host to the host name of the server." .Values.ingress.host | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: {{ $name }}, port: { name: http } } }
---
{{- end }}
{{- if .Values.gateway.enabled }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  parentRefs: {{- toYaml .Values.gateway.parentRefs | nindent 4 }}
  hostnames: [{{ required "Set gateway.host to the host name of the server." .Values.gateway.host | quote }}]
  rules:
    - backendRefs: [{ name: {{ $name }}, port: 8080 }]
      {{- with dig "timeout" "0s" .Values.gateway }}
      timeouts: { request: {{ quote . }} }
      {{- end }}
{{- end }}
