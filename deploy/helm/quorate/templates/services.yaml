{{- $name := include "quorate.name" . }}
{{- $admin := include "quorate.adminService" . }}
# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - { name: http, port: 8080, targetPort: http }
{{- if eq $admin $name }}
    - { name: admin, port: 8081, targetPort: admin }
{{- else }}
---
# For operators, inside the cluster only.
apiVersion: v1
kind: Service
metadata:
  name: {{ $admin }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - { name: admin, port: 8081, targetPort: admin }
{{- end }}
---
# Gives each node a name, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - { name: http, port: 8080, targetPort: http }
    - { name: admin, port: 8081, targetPort: admin }
    - { name: cluster, port: 7000, targetPort: cluster }
