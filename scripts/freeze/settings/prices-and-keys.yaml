data_dir: /var/lib/quorate
public_url: https://n1.example.com
admin_tls: { certificate: node.pem, key: node.key }
backup: { url: file:///srv/quorate/backup, key_env: SECRET, other_keys_env: [SECRET] }
organizations:
  acme:
    time_zone: Europe/Berlin
    prices: { currency: EUR, models: { small: { input: 0.25, output: 2 } } }
    secrets:
      gateway: { secret_env: SECRET, hosts: [erp.example.com] }
auth:
  issuers:
    - issuer: https://login.example.com/
      audience: [https://n1.example.com/mcp]
      jwks_url: https://login.example.com/jwks
      algorithms: [RS256]
      identities: [{ name: agents, kind: agent, organization: { value: acme }, id: { pointer: /sub } }]
