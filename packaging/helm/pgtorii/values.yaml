# docs/kubernetes.md is the manual. Install the chart in the namespace of the PostgreSQL cluster.

image:
  # packaging/container/build builds the image.
  repository: registry.example.com/pgtorii
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

cluster:
  # cloudnativepg or patroni. The defaults for Patroni are those of Zalando's operator.
  type: cloudnativepg
  name: pg
  # The labels of the PostgreSQL pods. Default: those that the operator sets.
  podLabels: {}
  # false sends reads to CloudNativePG's Service NAME-ro, without maxLagBytes and causalReads.
  discovery: true
  # Patroni's REST API. Default: port 8008 of the PostgreSQL pods, by HTTP.
  patroniUrls: []
  tls:
    # backend_ssl_mode: verify-full, verify-ca, require or disable.
    mode: verify-full
    # The Secret with the servers' CA certificate. Only caKey is mounted. Default for CloudNativePG: NAME-ca.
    caSecret: ""
    caKey: ca.crt
    # A name in the certificates of all servers. Default: NAME-rw, or NAME for Patroni.
    serverName: ""

auth:
  # The Secret with the user of health checks and replication checks, which should be a member of pg_monitor.
  # Default: NAME-app, or pgtorii.NAME.credentials.postgresql.acid.zalan.do for Patroni.
  checkSecret: ""
  usernameKey: username
  # Empty if the password comes from serverPassword.command.
  passwordKey: password
  # A Secret whose keys appear beside pgpool.conf, such as pool_passwd and pcp.conf.
  filesSecret: ""
  hba:
    enabled: true
    # The lines of pool_hba.conf. By default, clients need TLS and a password.
    rules: []

# TLS for clients. Without existingSecret or certManager.issuerRef, each pod generates a self-signed certificate.
tls:
  enabled: true
  # A Secret with tls.crt and tls.key.
  existingSecret: ""
  certManager:
    # For example {kind: ClusterIssuer, name: internal}.
    issuerRef: {}
    # Names besides those of the Service.
    dnsNames: []

# A standby that lags by more WAL than this gets no reads. 0 disables the limit.
maxLagBytes: 16777216
# Whose earlier commits a read sees: cluster (all), global (those of the same pod), session, or "off".
causalReads: cluster

queryCache:
  enabled: false
  # For each pod. It counts toward the memory limit.
  size: 64MB
  expireSeconds: 60

# The networks of load balancers that send a PROXY protocol header.
proxyProtocolNetworks: []

serverPassword:
  # Prints the password for a server connection. Its program and credentials come from a derived image, extraVolumes,
  # extraEnv and serviceAccount.
  command: ""
  # The users that it applies to. Default: all.
  users: []

# Any parameters of pgpool.conf, without its quotes. They override those that the chart derives from other values.
parameters:
  pool_mode: transaction
  # Each pod opens up to num_init_children * max_pool connections to each server, and a few for its checks.
  # During an update, twice replicaCount pods can be connected.
  num_init_children: 18
  max_pool: 1
  worker_threads: 2
  # Ends clients that leak prepared statements. Keep it well below the memory limit.
  prepared_statement_memory_max: 256MB
  # Balances the transactions of pgjdbc and similar drivers. Use it with causalReads: cluster.
  # load_balance_driver_transactions: true
  # With Patroni, keeps reads off the leader unless no replica is fit.
  # user_redirect_preference_list: ".*:standby"

replicaCount: 2

termination:
  # How long a terminating pod still accepts connections, until all load balancers have dropped it.
  drainSeconds: 10
  # How long open transactions may continue after that (shutdown_timeout).
  shutdownSeconds: 20

service:
  # Any type other than ClusterIP leaves out the port of the status page and the metrics.
  type: ClusterIP
  port: 5432
  annotations: {}
  loadBalancerSourceRanges: []

serviceAccount:
  create: false
  # Default: the name of the Deployment if create is true, otherwise the namespace's default account.
  name: ""
  annotations: {}
  # pgtorii does not use the Kubernetes API, but serverPassword.command may need the token.
  automountToken: false

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# For the Prometheus operator, whose selectors may require labels.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
# A ConfigMap for the dashboard sidecar of Grafana's chart.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

resources:
  requests: {cpu: 250m, memory: 128Mi}
  limits: {memory: 1Gi}

# Any IDs work, but Secrets are readable only with an fsGroup. Set the three to null where the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  seccompProfile: {type: RuntimeDefault}

# The pods are spread over the values of these node labels, if possible.
topologyKeys: [kubernetes.io/hostname]
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
initContainers: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The name of the objects. Default: the release's name, followed by -pgtorii unless it contains that word.
fullnameOverride: ""
clusterDomain: cluster.local
