# Settings of Quorate. All settings: docs/operators/settings.md. Environment variables override them: QUORATE_LEASE_S is lease_s.
# quorate config init writes this file, the secrets and the certificates for each node of a cluster.
# Check the file with: quorate config check --config /etc/quorate/quorate.yaml

data_dir: /var/lib/quorate

# The URL where clients reach the server, without /mcp. Set `tls`, or put a reverse proxy with TLS in front of `listen`.
public_url: http://127.0.0.1:8080
#listen: 127.0.0.1:8080
#tls: { certificate: /etc/quorate/web.pem, key: /etc/quorate/web.key }
#admin_listen: 127.0.0.1:8081

# Choose one: an encrypted backup with BACKUP_KEY in /etc/quorate/environment, or none. See docs/operators/backup.md.
#backup: { url: file:///mnt/quorate/backup, key_env: BACKUP_KEY }
#backup: none

# Who may call. Replace this example by your own issuer of access tokens: until then, nobody can sign in.
# See docs/operators/identities.md.
operator_group: operators
auth:
  issuers:
    - issuer: https://login.example.com/
      audience: [http://127.0.0.1:8080/mcp]
      jwks_url: https://login.example.com/jwks
      algorithms: [RS256]
      # People need this to open the inbox. Register a web application with the redirect URI PUBLIC_URL/sign-in/callback
      # at your issuer, set PAGES_SECRET in /etc/quorate/environment, and uncomment the next line.
      #sign_in: { client_id: quorate-pages, client_secret_env: PAGES_SECRET }
      identities:
        - name: people
          kind: human
          clients: { pointer: /azp, one_of: [quorate-pages, quorate-cli] }
          organization: { value: example }
          id: { pointer: /sub }
          email: { pointer: /email }
          groups: { pointer: /groups }
          operator_group: operators
        - name: agents
          kind: agent
          clients: { pointer: /azp, one_of: [my-agent] }
          organization: { value: example }
          id: { pointer: /azp }

# Several nodes. See docs/operators/cluster.md.
#cluster:
#  listen: "[::]:7000"
#  address: quorate-0.example.com:7000
#  bootstrap_expect: 3
#  join: [quorate-0.example.com:7000, quorate-1.example.com:7000, quorate-2.example.com:7000]
#  secret_file: /etc/quorate/secret
#  tls: { certificate: /etc/quorate/node.pem, key: /etc/quorate/node.key, authority: /etc/quorate/ca.pem }

# Webhook for operator alerts, such as about overdue steps. Set WEBHOOK_SECRET in /etc/quorate/environment.
#notifications:
#  webhook_url: https://hooks.example.com/quorate
#  secret_env: WEBHOOK_SECRET

# Tells people about their work. See docs/operators/notices.md.
#notices:
#  email: { server: "smtp://mail.example.com:587", from: Quorate <quorate@example.com>, user: quorate, password_env: MAIL_PASSWORD }

#log: { format: json, filter: info }
