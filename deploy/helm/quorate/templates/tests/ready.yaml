{{- /* `helm test`: each node can serve calls, the Service reaches one, and the cluster has settled. */}}
{{- $name := include "quorate.name" . }}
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
  containers:
    - name: ready
      image: {{ include "quorate.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      workingDir: /
      args:
        - ready
        - --wait=3600
        - http://{{ include "quorate.adminService" . }}:8081
        {{- range until (int .Values.replicaCount) }}
        - http://{{ $name }}-{{ . }}.{{ include "quorate.domain" $ }}:8081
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
        - --server=http://{{ include "quorate.adminService" . }}:8081
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
