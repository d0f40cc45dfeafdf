data_dir: /var/lib/quorate
public_url: https://n1.example.com
cluster:
  listen: 127.0.0.1:7000
  address: n1.example.com:7000
  bootstrap_expect: 3
  join: [n1.example.com:7000, n2.example.com:7000, n3.example.com:7000]
  insecure: true
  add_shards_after_s: 600
auth:
  issuers:
    - issuer: https://login.example.com/
      audience: [https://n1.example.com/mcp]
      jwks_url: https://login.example.com/jwks
      algorithms: [RS256]
      identities: [{ name: agents, kind: agent, organization: { value: acme }, id: { pointer: /sub } }]
