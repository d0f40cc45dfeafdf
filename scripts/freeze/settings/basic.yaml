data_dir: /var/lib/quorate
listen: 0.0.0.0:8080
admin_listen: 127.0.0.1:8081
public_url: https://quorate.example.com
shards: 8
lease_s: 300
run_data_bytes_max: 1048576
upload_bytes_max: 10485760
file_url_ttl_s: 900
allowed_origins: [https://portal.example.com]
allowed_hosts: [internal.example.com]
operator_group: g_ops
organizations:
  acme: { groups: [g_ops, g_finance], escalation_group: g_finance }
notifications: { webhook_url: https://hooks.example.com/quorate, secret_env: SECRET }
log: { format: json, filter: info }
watch: { clock_skew_ms_max: 500, disk_free_bytes_min: 1073741824, flush_ms_max: 500, digest_every_s: 3600 }
cluster:
  listen: 0.0.0.0:7000
  address: n1.example.com:7000
  bootstrap_expect: 3
  replication_factor: 3
  zone: a
  operated_by: acme
  join: [n1.example.com:7000, n2.example.com:7000, n3.example.com:7000]
  join_token_file: secret
  tls: { certificate: node.pem, key: node.key, authority: node.pem }
auth:
  leeway_s: 30
  issuers:
    - issuer: https://login.example.com/
      audience: [https://quorate.example.com/mcp]
      jwks_url: https://login.example.com/jwks
      algorithms: [RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA]
      identities:
        - name: people
          kind: human
          clients: { pointer: /azp, one_of: [portal] }
          organization: { value: acme }
          id: { pointer: /sub, prefix: "login:" }
          email: { pointer: /email }
          groups: { pointer: /groups }
          operator_group: g_ops
        - name: agents
          kind: agent
          when:
            - { pointer: /scope, contains: processes }
            - { pointer: /kind, equals: agent }
            - { pointer: /tier, one_of: [a, b] }
            - { pointer: /sub, prefix: agent- }
            - { pointer: /azp, exists: true }
            - { pointer: /email, absent: true }
          clients: { pointer: /azp, one_of: [agent] }
          organization: { pointer: /org }
          id: { pointer: /azp }
          processes: { pointer: /processes }
