data_dir: /var/lib/quorate
listen: "[::]:8080"
public_url: https://example.com/quorate
upload_store: az://uploads/quorate
repeated_leases: 5
spread_work: false
fair_sharing: { busy_percent: 80, busy_bytes_per_s: 16777216, hold_s: 10, requests_per_s: 500, yield_ms: 20, wait_s: 5 }
watch: { election_timeout_ms: 1000, scrub_every_s: 3600 }
backup: { url: gs://backups/quorate }
organizations:
  acme:
    members: { "Finance Team": ["teams+https://teams.example.com/hook?sig=1"] }
notifications: { webhook_url: "https://hooks.example.com/quorate?source=1", secret_env: SECRET }
notices:
  email:
    server: smtp://mail.example.com:587
    user: quorate@example.com
    from: quorate@example.com
    oauth:
      token_url: https://login.example.com/token
      client_id: quorate
      client_secret_env: SECRET
      scope: https://mail.example.com/.default
auth:
  scopes: [processes]
  issuers:
    - issuer: https://login.example.com/
      audience: [https://example.com/quorate/mcp]
      jwks_url: https://login.example.com/jwks
      algorithms: [RS256]
      identities: [{ name: agents, kind: agent, organization: { value: acme }, id: { pointer: /sub } }]
