# Uses every value that Kubernetes can check without further programs.
replicaCount: 5
image: { repository: registry.example.com/quorate, tag: "1.0", pullPolicy: Always }
imagePullSecrets: [{ name: registry }]
fullnameOverride: processes
settings:
  backup: none
  lease_s: 900
  allowed_hosts: [processes.example.com]
  notifications: { webhook_url: https://hooks.example.com/quorate, secret_env: WEBHOOK_SECRET }
  notices: { email: { server: "smtp://mail.example.com:587", from: quorate@example.com } }
env:
  - name: WEBHOOK_SECRET
    valueFrom: { secretKeyRef: { name: quorate-webhook, key: secret } }
persistence: { size: 1.5Ti, storageClass: fast }
tls: { existingSecret: quorate-certificates }
clusterSecret: { existingSecret: quorate-cluster }
service: { type: LoadBalancer, ipFamilyPolicy: PreferDualStack, annotations: { example.com/internal: "true" } }
ingress:
  enabled: true
  className: nginx
  host: quorate.example.com
  annotations: { nginx.ingress.kubernetes.io/proxy-body-size: 16m }
  tlsSecret: quorate-web
networkPolicy:
  adminFrom: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
serviceAccount: { name: runner, annotations: { example.com/role: quorate } }
podSecurityContext: { runAsUser: 1000680000, runAsGroup: 0, fsGroup: 1000680000 }
podLabels: { team: platform }
podAnnotations: { example.com/scrape: "true" }
nodeSelector: { kubernetes.io/os: linux }
tolerations: [{ key: dedicated, operator: Exists }]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{ matchExpressions: [{ key: disk, operator: In, values: [ssd] }] }]
priorityClassName: system-cluster-critical
extraVolumes: [{ name: keys, configMap: { name: issuer-keys } }]
extraVolumeMounts: [{ name: keys, mountPath: /etc/issuer, readOnly: true }]
extraObjects:
  - apiVersion: v1
    kind: ConfigMap
    metadata: { name: "{{ .Release.Name }}-extra" }
    data: { key: value }
workers:
  screening:
    replicaCount: 2
    image: registry.example.com/screening:1.0
    args: [--process, supplier-onboarding, --, /etc/worker/step]
    tokenSecret: screening-token
    drainSeconds: 300
    files:
      step: |
        #!/bin/sh
        echo '{"escalate": "Screen this supplier by hand."}'
    resources: { limits: { memory: 1Gi } }
    serviceAccountName: screening
    podLabels: { team: procurement }
    podAnnotations: { example.com/scrape: "true" }
    nodeSelector: { kubernetes.io/os: linux }
    tolerations: [{ key: dedicated, operator: Exists }]
    extraVolumes: [{ name: lists, configMap: { name: lists } }]
    extraVolumeMounts: [{ name: lists, mountPath: /lists }]
  replies:
    args: [--model=small, "--base-url=http://models:8000/v1", "--token-url=https://id.example.com/token", --client-id=replies]
    env:
      - name: QUORATE_CLIENT_SECRET
        valueFrom: { secretKeyRef: { name: replies, key: secret } }
