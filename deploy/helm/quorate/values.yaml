# The comments that begin with `--` are the reference in README.md. After a change, run `tests/system/kubernetes/check-chart --write`.

# -- For the `condition` of a parent chart. This chart does not read it.
enabled: true

# -- Number of nodes. Use an odd number. Nodes that you remove first hand over their data.
replicaCount: 3

image:
  # -- Your image: [build and name one](#the-image). The default is the name that `make package` uses, not a published image.
  repository: docker.io/library/quorate
  # -- Default: the version of the chart's application.
  tag: ""
  # -- Such as `sha256:…`. Pins the image, whatever the tag is.
  digest: ""
  pullPolicy: IfNotPresent
# -- Names of Secrets for a private registry, such as `[{name: registry}]`.
imagePullSecrets: []

# -- Replaces `RELEASE-quorate` in the names of all objects.
fullnameOverride: ""

# -- [Settings of the server](../../../docs/operators/settings.md), merged into those of the chart. [`backup`](../../../docs/operators/backup.md#set-it-up) is required, and can be `none`. Callers need `auth`, and people
# need [`sign_in`](../../../docs/operators/kubernetes.md#install) in its issuer to open the inbox. They are stored in a Secret. Changed settings restart one pod after another.
settings: {}

# -- Environment variables with secrets that `settings` name, such as
# `[{name: WEBHOOK_SECRET, valueFrom: {secretKeyRef: {name: quorate-webhook, key: secret}}}]`.
env: []

persistence:
  # -- Size of each node's volume.
  size: 10Gi
  # -- Default: the default class of the cluster. Choose disks that flush fast, such as local or network SSDs.
  storageClass: ""

restore:
  # -- Runs a Job instead of the nodes, which [restores the backup](../../../docs/operators/kubernetes.md#restore) to the volume of
  # the first pod.
  enabled: false
  # -- Id of the cluster, if the store has backups of several. The log of the Job lists them.
  cluster: ""
  # -- Such as `2026-12-24T12:00:00Z`. Default: the latest state.
  at: ""
  # -- URL of the backup. Default: `settings.backup.url`.
  from: ""
  # -- Restore although the backup has a gap, or ends before `at`.
  acceptDataLoss: false
  # -- Leave out the [protections](../../../docs/operators/restore-reference.md#protections) after `at`.
  withoutProtections: false
  # -- Make a [copy](../../../docs/operators/restore-reference.md#copies) that can run beside its original.
  copy: false
  # -- Where the copy may send: URLs of webhooks, `mail`, `chat` or `notifications`.
  sendTo: []
  timeoutSeconds: 86400

recover:
  # -- Runs a Job instead of the nodes, which [recovers from a lost majority](../../../docs/operators/kubernetes.md#a-lost-majority).
  enabled: false
  # -- Number of the pod whose volume becomes the new cluster.
  pod: 0
  # -- Numbers of the other pods that still have their volumes.
  from: []
  # -- Without it, the Job only shows what would be recovered.
  acceptDataLoss: false
  # -- Leave out the protections that only the backup has.
  withoutProtections: false
  timeoutSeconds: 86400

drill:
  # -- When a CronJob [tests the backup](../../../docs/operators/kubernetes.md#backup), such as `17 3 * * *`. Default: never.
  schedule: ""
  # -- Id of the cluster to test. Default: the one that owns the store.
  cluster: ""
  # -- The drill fails if the backup is older, such as `2h`. Default: one hour, or five intervals of the backup.
  maxAge: ""
  # -- Size of its temporary volume, for the data of all shards. Default: `persistence.size`.
  size: ""
  timeoutSeconds: 21600

tls:
  # -- Let cert-manager sign and renew the certificates for connections between nodes. By default, the chart signs them, and renews
  # them with each `helm upgrade`.
  certManager: false
  # -- Increase it to [replace the authority](../../../docs/operators/kubernetes.md#certificates) that signs the certificates.
  authority: 1
  # -- Use this Secret with `ca.crt`, `tls.crt` and `tls.key` instead.
  existingSecret: ""
  # -- Secret with `ca.crt`, `tls.crt` and `tls.key` for [HTTPS on the port `admin`](../../../docs/operators/kubernetes.md#certificates).
  # Default: plain HTTP.
  adminSecret: ""
clusterSecret:
  # -- Secret with the key `secret`, which lets nodes join the cluster. By default, the chart creates one.
  existingSecret: ""

# -- CPU and memory of each node.
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }

service:
  # -- `NodePort` and `LoadBalancer` publish only the port `http`. The port `admin` then has the Service `NAME-admin`.
  type: ClusterIP
  # -- `PreferDualStack` gives the Service an IPv4 and an IPv6 address. Default: the primary family of the cluster.
  ipFamilyPolicy: ""
  annotations: {}

ingress:
  enabled: false
  className: ""
  # -- Such as `quorate.example.com`. Then `settings.public_url` is `https://` and this host.
  host: ""
  # -- Merged into the chart's [body limit and time-out](../../../docs/operators/kubernetes.md#clients-outside-of-kubernetes).
  annotations: {}
  # -- Secret with the certificate for the host.
  tlsSecret: ""

gateway:
  # -- Creates an HTTPRoute of the Gateway API. For `quorate gateway`, see `mcpGateway`.
  enabled: false
  # -- The Gateways, such as `[{name: public, namespace: gateways}]`.
  parentRefs: []
  # -- Like `ingress.host`.
  host: ""
  # -- Time limit of a request. `0s` is none, which subscriptions need. `""` leaves it out, for a Gateway without this feature.
  timeout: 0s

networkPolicy:
  # -- Only the nodes can connect to each other's cluster port. Clients can connect to the port `http`.
  enabled: true
  # -- Who can connect to the port `admin` and to the metrics of `mcpGateway`, as a list of NetworkPolicyPeer. Default: the pods of this namespace. Required with `monitoring.serviceMonitor`.
  adminFrom: []

monitoring:
  # -- Creates a ServiceMonitor for the Prometheus Operator, and PodMonitors for `workers` and `mcpGateway`.
  serviceMonitor: false
  # -- Creates a PrometheusRule with the alerts.
  alerts: false
  # -- Labels by which your Prometheus selects both, such as `{release: prometheus}`.
  labels: {}

podIdentity:
  # -- Lets the gateway and the workers [sign in with their service accounts](../../../docs/operators/kubernetes.md#pod-identity),
  # as agents of this organization. Default: each needs a `tokenSecret`.
  organization: ""
  # -- The `issuer` in `kubectl get --raw /.well-known/openid-configuration`. Required with `organization`.
  issuer: ""

# -- [Workers](../../../docs/operators/workers.md#kubernetes) by name, each a Deployment, such as
# `{screening: {image: my-image, tokenSecret: my-token, args: [--, /app/screen]}}`.
workers: {}

mcpGateway:
  # -- Runs a [gateway](../../../docs/operators/kubernetes.md#gateway) between agents and your tool servers.
  enabled: false
  replicaCount: 2
  # -- An [image with `quorate` and your tool servers](../../../docs/operators/install.md#an-image-with-tool-servers). Default: that of the nodes, which suits only tool servers with a `url`.
  image: ""
  # -- ConfigMap with `mcp.json` and `mcp.lock.json`.
  configMap: ""
  # -- Or a Secret with both files.
  secret: ""
  # -- Or the path of `mcp.json` in the image, such as `/opt/tools/mcp.json`.
  configFile: ""
  # -- Secret whose key `token` has the gateway's agent key. Not needed with `podIdentity`.
  tokenSecret: ""
  # -- PersistentVolumeClaim that all replicas share, for the tokens of [`quorate gateway login`](../../../docs/guides/gateway-sign-in.md#on-kubernetes).
  loginsClaim: ""
  # -- The process that holds calls without a claim, such as `agent-calls`. Default: such calls are refused.
  hold: ""
  # -- Such as `tools.example.com`. Publishes the gateway with the settings of `ingress` or `gateway`, whose certificate needs this name too.
  host: ""
  # -- Such as `https://tools.example.com`. Default: `https://` and `host`, or else the URL of the Service `NAME-gateway`.
  publicUrl: ""
  # -- Secret with `tls.crt` and `tls.key`. Default: plain HTTP.
  tlsSecret: ""
  # -- More options of `quorate gateway`, such as `[--process=order-refund]` for each process whose steps get its tools.
  args: []
  # -- The variables that `mcp.json` names, in the form of `env`.
  env: []
  # -- How long a stopping pod still takes requests, until all load balancers have noticed.
  stopDelaySeconds: 5
  # -- How long its running calls may continue after that.
  drainSeconds: 25
  service:
    type: ClusterIP
    annotations: {}
  # -- Default: requests of 100m CPU and 256Mi. Add what the tool servers in the pod need.
  resources: {}
  # -- Default: the pods get no token for the API of Kubernetes.
  serviceAccountName: ""
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  extraVolumes: []
  extraVolumeMounts: []

serviceAccount:
  # -- With `false`, the account in `name` must exist. The chart still lets it read the StatefulSet.
  create: true
  # -- Default: the name of the StatefulSet.
  name: ""
  # -- Such as a role of your cloud provider.
  annotations: {}

# -- Security context of all pods, also of jobs, workers and gateways. On [OpenShift](../../../docs/operators/kubernetes.md#openshift-and-user-ids),
# set the three ids to `null`.
podSecurityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
# -- Default: pods prefer different machines.
affinity: {}
priorityClassName: ""
# -- How many seconds a node may take to hand over its data when `replicaCount` becomes smaller. Other stops take seconds.
terminationGracePeriodSeconds: 3600

# -- More volumes of the pods, such as a ConfigMap with `jwks_file`.
extraVolumes: []
extraVolumeMounts: []
# -- More objects for Kubernetes. Each is a template.
extraObjects: []
