{{- /* `helm test`: each node can serve calls, the Service reaches one, and the cluster is stable. */}}
{{- $name := include "quorate.name" . }}
{{- $scheme := ternary "https" "http" (not (empty .Values.tls.adminSecret)) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- include "quorate.securityContext" . | nindent 4 }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tls.adminSecret }}
  volumes:
    - name: authority
      secret: { secretName: {{ . }}, items: [{ key: ca.crt, path: ca.crt }] }
  {{- end }}
  containers:
    - name: ready
      image: {{ include "quorate.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      workingDir: /
      args:
        - ready
        - --wait=3600
        - {{ $scheme }}://{{ include "quorate.adminService" . }}:8081
        {{- range until (int .Values.replicaCount) }}
        - {{ $scheme }}://{{ $name }}-{{ . }}.{{ include "quorate.domain" $ }}:8081
        {{- end }}
      {{- if .Values.tls.adminSecret }}
        - --ca-file=/etc/quorate/ca.crt
      volumeMounts: [{ name: authority, mountPath: /etc/quorate, readOnly: true }]
      {{- end }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
    - name: settled
      image: {{ include "quorate.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      workingDir: /
      args:
        - cluster
        - wait
        - --nodes={{ .Values.replicaCount }}
        - --no-token
        - --server={{ $scheme }}://{{ include "quorate.adminService" . }}:8081
      {{- if .Values.tls.adminSecret }}
        - --ca-file=/etc/quorate/ca.crt
      volumeMounts: [{ name: authority, mountPath: /etc/quorate, readOnly: true }]
      {{- end }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
