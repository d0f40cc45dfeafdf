# Uses the values of the MCP gateway that its guide leaves out.
mcpGateway:
  enabled: true
  replicaCount: 3
  image: registry.example.com/gateway:1.0
  secret: tools
  tokenSecret: gateway-key
  loginsClaim: gateway-logins
  hold: agent-calls
  publicUrl: https://tools.example.com
  tlsSecret: tools-certificate
  args: [--max-held=10]
  env:
    - name: SHOP_KEY
      valueFrom: { secretKeyRef: { name: shop, key: key } }
  stopDelaySeconds: 15
  drainSeconds: 300
  service: { type: LoadBalancer, annotations: { example.com/internal: "true" } }
  resources: { limits: { memory: 1Gi } }
  serviceAccountName: tools
  podLabels: { team: agents }
  podAnnotations: { example.com/scrape: "true" }
  nodeSelector: { kubernetes.io/os: linux }
  tolerations: [{ key: dedicated, operator: Exists }]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{ matchExpressions: [{ key: zone, operator: In, values: [tools] }] }]
  extraVolumes: [{ name: files, persistentVolumeClaim: { claimName: files } }]
  extraVolumeMounts: [{ name: files, mountPath: /files }]
networkPolicy:
  adminFrom: [{ podSelector: {} }, { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
settings: { backup: none }
