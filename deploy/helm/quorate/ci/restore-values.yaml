settings: { backup: { url: "s3://my-bucket/quorate", key_env: BACKUP_KEY } }
env: [{ name: BACKUP_KEY, valueFrom: { secretKeyRef: { name: quorate-backup, key: key } } }]
restore:
  enabled: true
  cluster: 0b6f4c1e-5f0a-4a57-9d55-3f6d2c7e8a10
  at: "2026-12-24T12:00:00Z"
  from: s3://other-bucket/quorate
  acceptDataLoss: true
  withoutProtections: true
  copy: true
  sendTo: [mail]
drill: { schedule: "17 3 * * *", cluster: 0b6f4c1e-5f0a-4a57-9d55-3f6d2c7e8a10, maxAge: 2h, size: 30Gi }
tls: { adminSecret: quorate-admin }
monitoring: { serviceMonitor: true }
networkPolicy:
  adminFrom: [{ podSelector: {} }, { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
