# Objects for the Gateway API, cert-manager and the Prometheus Operator.
tls: { certManager: true }
gateway: { enabled: true, host: quorate.example.com, parentRefs: [{ name: public, namespace: gateways }] }
monitoring: { serviceMonitor: true, alerts: true, labels: { release: prometheus } }
networkPolicy:
  adminFrom: [{ podSelector: {} }, { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
settings: { backup: none }
