# The chart of 0.4.0 ignores `podIdentity`, `mcpGateway.host` and `mcpGateway.configFile`. These values do the same by hand.
image: { tag: "0" }
mcpGateway:
  image: &tools registry.example.com/quorate-tools:0
  configMap: tools
  publicUrl: https://tools.example.com
  serviceAccountName: acme-quorate-gateway
  args: [--token-file=/var/run/quorate/token]
  extraVolumes: &volumes
    - { name: token, projected: { sources: [{ serviceAccountToken: { audience: acme-quorate.quorate.svc, path: token } }] } }
  extraVolumeMounts: &mounts [{ name: token, mountPath: /var/run/quorate }]
workers:
  refunds:
    image: *tools
    serviceAccountName: acme-quorate-worker-refunds
    args: [--token-file=/var/run/quorate/token, --process=refund, --mcp-config=tools/mcp.json, --, python3, /etc/worker/propose.py]
    extraVolumes: *volumes
    extraVolumeMounts: *mounts
extraObjects:
  - { apiVersion: v1, kind: ServiceAccount, metadata: { name: acme-quorate-gateway } }
  - { apiVersion: v1, kind: ServiceAccount, metadata: { name: acme-quorate-worker-refunds } }
  - apiVersion: networking.k8s.io/v1
    kind: Ingress
    metadata: { name: acme-quorate-gateway }
    spec:
      ingressClassName: traefik
      tls: [{ hosts: [tools.example.com], secretName: web }]
      rules:
        - host: tools.example.com
          http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: acme-quorate-gateway, port: { name: http } } } }] }
