{{- /* `--reuse-values` of an older chart lacks these values, so the defaults are here too. */}}
{{- if (.Values.mcpGateway).enabled }}
{{- with .Values.mcpGateway }}
{{- $server := include "quorate.name" $ }}
{{- $name := printf "%s-gateway" $server }}
{{- /* Another application name, so that the Services, the NetworkPolicy and the disruption budget of the nodes do not select it. */}}
{{- $selector := dict "app.kubernetes.io/name" "quorate-gateway" "app.kubernetes.io/instance" $.Release.Name }}
{{- $labels := merge dict $selector (include "quorate.labels" $ | fromYaml) }}
{{- $long := printf "%s.%s" $name $.Release.Namespace }}
{{- /* Each machine learns a little later that a pod has left the Service. The image has no program for a preStop hook. */}}
{{- $delay := int (dig "stopDelaySeconds" 5 .) }}
{{- $drain := int (dig "drainSeconds" 25 .) }}
{{- if ne (list .configMap .secret .configFile | compact | len) 1 }}
{{- fail "set exactly one of mcpGateway.configMap, mcpGateway.secret and mcpGateway.configFile, for mcp.json and mcp.lock.json" }}
{{- end }}
{{- $client := dict "root" $ "name" $name "labels" $labels "client" . }}
{{- $token := include "quorate.tokenVolume" $client }}
{{- $account := include "quorate.clientAccount" $client }}
{{- if not (include "quorate.tokenSource" $client) }}
{{- fail "set podIdentity, or set mcpGateway.tokenSecret to a Secret with the gateway's agent key, or add --token-url to mcpGateway.args" }}
{{- end }}
{{- if not (or .hold (contains "--process" (toString .args))) }}
{{- fail "the gateway would serve no process; set mcpGateway.hold, or add --process=NAME to mcpGateway.args" }}
{{- end }}
{{ $account }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  replicas: {{ dig "replicaCount" 2 . }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge dict $labels (default dict .podLabels) | toYaml | nindent 8 }}
      {{- with .podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- with ternary .serviceAccountName $name (empty $account) }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: {{ not (empty .serviceAccountName) }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $delay $drain 10 }}
      securityContext: {{- include "quorate.securityContext" $ | nindent 8 }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $key, $value := pick . "nodeSelector" "tolerations" "affinity" }}
      {{- with $value }}{{ dict $key . | toYaml | nindent 6 }}{{ end }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
        {{- end }}
      containers:
        - name: gateway
          image: {{ default (include "quorate.image" $) .image | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          {{- if not .image }}
          # Not every user can enter the image's own, the data folder.
          workingDir: /tmp
          {{- end }}
          command: [quorate, gateway]
          args:
            - {{ default "/etc/gateway/mcp.json" .configFile | printf "--mcp-config=%s" | quote }}
            - --server=http://{{ $server }}.{{ $.Release.Namespace }}.svc:8080
            - --listen=[::]:8090
            - {{ include "quorate.gatewayUrl" $ | printf "--public-url=%s" | quote }}
            {{- range list $name $long (printf "%s.svc" $long) (printf "%s.svc.cluster.local" $long) }}
            - --allowed-host={{ . }}
            {{- end }}
            - --metrics-listen=[::]:9090
            - --stop-delay={{ $delay }}s
            - --drain={{ $drain }}s
            {{- with .hold }}
            - --hold={{ . }}
            {{- end }}
            {{- if $token }}
            - --token-file=/var/run/quorate/token
            {{- end }}
            {{- if .tlsSecret }}
            - --tls-cert=/etc/gateway-tls/tls.crt
            - --tls-key=/etc/gateway-tls/tls.key
            {{- end }}
            {{- with .args }}{{ toYaml . | nindent 12 }}{{ end }}
          env:
            - { name: HOME, value: /tmp }
            {{- /* Without the volume, this is read-only. A login then fails, and is not lost with its pod. */}}
            - { name: QUORATE_TOOL_LOGINS, value: /var/lib/gateway/logins }
            {{- with .env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: mcp, containerPort: 8090 }
            - { name: metrics, containerPort: 9090 }
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- default (dict "requests" (dict "cpu" "100m" "memory" "256Mi")) .resources | toYaml | nindent 12 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- if not .configFile }}
            - { name: config, mountPath: /etc/gateway, readOnly: true }
            {{- end }}
            {{- if $token }}
            - { name: token, mountPath: /var/run/quorate, readOnly: true }
            {{- end }}
            {{- if .tlsSecret }}
            - { name: tls, mountPath: /etc/gateway-tls, readOnly: true }
            {{- end }}
            {{- if .loginsClaim }}
            - { name: logins, mountPath: /var/lib/gateway }
            {{- end }}
            {{- with .extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- with .configMap }}
        - { name: config, configMap: { name: {{ quote . }} } }
        {{- end }}
        {{- range $volume, $secret := dict "config" .secret "tls" .tlsSecret }}
        {{- with $secret }}
        - { name: {{ $volume }}, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
        {{- end }}
        {{- with $token }}
        - {{ . }}
        {{- end }}
        {{- with .loginsClaim }}
        - { name: logins, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
        {{- with .extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- with (.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ default "ClusterIP" (.service).type }}
  {{- /* An agent's session with a tool server is in one pod. Some clouds refuse a load balancer with this field. */}}
  {{- if ne (default "ClusterIP" (.service).type) "LoadBalancer" }}
  sessionAffinity: ClientIP
  {{- end }}
  {{- with $.Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    - { name: {{ if .tlsSecret }}https{{ else }}http{{ end }}, port: 8090, targetPort: mcp }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- if $.Values.networkPolicy.enabled }}
---
# Nobody reaches a tool server in the pod, except through the gateway.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: mcp }]
    - ports: [{ port: metrics }]
      from: {{- include "quorate.adminFrom" $ | nindent 8 }}
{{- end }}
{{- if $.Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- merge dict $labels $.Values.monitoring.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  podMetricsEndpoints: [{ port: metrics, path: /metrics }]
{{- end }}
{{- end }}
{{- end }}
