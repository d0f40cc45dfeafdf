{{- $server := include "quorate.name" . }}
{{- /* Another application name, so that the Services and the disruption budget of the nodes do not select workers. */}}
{{- $all := dict "app.kubernetes.io/name" "quorate-worker" "app.kubernetes.io/instance" .Release.Name }}
{{- $common := include "quorate.labels" . | fromYaml }}
{{- range $key, $worker := .Values.workers }}
{{- $name := printf "%s-worker-%s" $server $key }}
{{- $selector := merge (dict "app.kubernetes.io/component" $key) $all }}
{{- $labels := merge dict $selector $common }}
{{- $drain := int (default 25 .drainSeconds) }}
{{- $client := dict "root" $ "name" $name "labels" $labels "client" . }}
{{- $token := include "quorate.tokenVolume" $client }}
{{- $account := include "quorate.clientAccount" $client }}
{{ $account }}
{{- with .files }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
data: {{- toYaml . | nindent 2 }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  {{- if not .autoscaled }}
  replicas: {{ dig "replicaCount" 1 . }}
  {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge dict $labels (default dict .podLabels) | toYaml | nindent 8 }}
      annotations:
        checksum/files: {{ toYaml .files | sha256sum }}
        {{- with .podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- with ternary .serviceAccountName $name (empty $account) }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: {{ not (empty .serviceAccountName) }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $drain 10 }}
      securityContext: {{- include "quorate.securityContext" $ | nindent 8 }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with pick . "nodeSelector" "tolerations" "affinity" }}{{ toYaml . | nindent 6 }}{{ end }}
      containers:
        - name: worker
          image: {{ default (include "quorate.image" $) .image | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          {{- if not .image }}
          # Not every user can enter the image's own, the data folder.
          workingDir: /tmp
          {{- end }}
          command: [quorate, worker]
          args:
            - --server=http://{{ $server }}.{{ $.Release.Namespace }}.svc:8080
            - --metrics-listen=[::]:9090
            - --drain={{ $drain }}s
            {{- if $token }}
            - --token-file=/var/run/quorate/token
            {{- end }}
            {{- toYaml .args | nindent 12 }}
          env:
            - { name: HOME, value: /tmp }
            - { name: QUORATE_WORKER_MODE, value: {{ default "live" .mode }} }
            {{- with .env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports: [{ name: metrics, containerPort: 9090 }]
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- default (dict "requests" (dict "cpu" "50m" "memory" "128Mi")) .resources | toYaml | nindent 12 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- if .files }}
            - { name: files, mountPath: /etc/worker, readOnly: true }
            {{- end }}
            {{- if $token }}
            - { name: token, mountPath: /var/run/quorate, readOnly: true }
            {{- end }}
            {{- with .extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if .files }}
        - { name: files, configMap: { name: {{ $name }}, defaultMode: 0555 } }
        {{- end }}
        {{- with $token }}
        - {{ . }}
        {{- end }}
        {{- with .extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
{{- if and .Values.workers .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $server }}-workers
  labels: {{- merge dict $all $common .Values.monitoring.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- toYaml $all | nindent 6 }}
  podMetricsEndpoints: [{ port: metrics, path: /metrics }]
{{- end }}
