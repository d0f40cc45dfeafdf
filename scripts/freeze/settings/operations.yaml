data_dir: /var/lib/quorate
public_url: https://quorate.example.com
upload_store: file:///srv/quorate/uploads
stop_delay_s: 5
trusted_proxies: [10.0.0.0/8]
limits: { open_runs: 10000, stored_bytes: 50000000000 }
retention: { ended_runs: 365d, archive: file:///srv/quorate/records, unused_uploads: 30d }
organizations:
  acme:
    limits: { open_runs: 100000 }
    retention: { ended_runs: 90d, processes: { purchase: forever } }
    members: { g_finance: [finance@example.com], operators: ["slack+https://chat.example.com/hook"] }
notifications: { webhook_url: https://hooks.example.com/quorate, secret_env: SECRET, private_addresses: true }
notices:
  email:
    server: smtp://mail.example.com:587
    insecure: false
    user: quorate
    password_env: SECRET
    from: Quorate <quorate@example.com>
    domains: [example.com]
evaluator:
  kind: openai
  base_url: https://model.example.com/v1
  model: small-1
  reasoning_effort: low
  api_key_env: SECRET
  private_addresses: false
  timeout_s: 20
  concurrent_max: 16
  pass: 0.9
  fail: 0.5
  confidence: 0.8
  data_bytes_max: 65536
backup: { url: file:///srv/quorate/backup, key_env: SECRET, interval_s: 60, base_every_s: 86400, keep_s: 1209600, start_empty: true }
tracing: { otlp_endpoint: http://127.0.0.1:4318, sample: 0.01 }
watch: { behind_entries_max: 10000 }
cluster:
  listen: 127.0.0.1:7000
  bootstrap_expect: 1
  join: [127.0.0.1:7000]
  insecure: true
  secret_file: secret
  rejoin: true
  dead_node_remove_after_s: 86400
  upgrade_after_s: 86400
auth:
  issuers:
    - issuer: https://login.example.com/
      audience: [https://quorate.example.com/mcp]
      jwks_url: https://login.example.com/jwks
      ca_file: node.pem
      algorithms: [RS256]
      emails_verified: true
      sign_in: { name: Login, client_id: pages, client_secret_env: SECRET, scopes: [openid, email] }
      identities:
        - name: people
          kind: human
          clients: { pointer: /azp, one_of: [pages] }
          organization: { value: acme }
          id: { pointer: /sub }
          operator_group: operators
    - issuer: https://opaque.example.com/
      audience: [https://quorate.example.com/mcp]
      introspection: { url: https://opaque.example.com/introspect, client_id: quorate, client_secret_env: SECRET }
      identities: [{ name: services, kind: agent, organization: { value: acme }, id: { pointer: /client_id } }]
