# See docs/guides/kubernetes.md. Object names are fixed, so install one release per namespace.

image:
  repository: "" # required
  tag: "" # leave empty only if the repository ends with a digest
  pullPolicy: "" # empty is Kubernetes' default
  pullSecrets: [] # names

# Required: the buckets of each storage class, such as standard=s3://logs/prod?region=eu-central-1.
store: []
# Required: a PostgreSQL URL, such as postgres://strandline@db:5432/strandline?sslmode=verify-full.
# The chart adds sslrootcert and passfile from the secrets below, unless the URL has them.
# A password here or in settings makes the settings file a Secret instead of a ConfigMap.
catalog: ""
# Optional: lossless declares that a database failover keeps every commit; see docs/guides/catalog-disasters.md before you choose it.
# A hook stores lossless or lossy after every install and upgrade, and "" leaves the declaration as it is.
catalogFailover: ""

# Further keys of the settings file (docs/reference/settings.md). A change restarts the pods.
# Keys under writer, reader or auditor apply to that role only.
settings:
  # 7 pods, 3 of them writers, and 2 more during a rollout use at most 96 of PostgreSQL's default 100 connections.
  catalog-max-conns: 8
  drain-delay: 10s
  reader:
    shutdown-timeout: 45s

# The names of existing secrets.
secrets:
  access: strandline-access # key tokens: the token file
  caller: strandline-caller # key token: the token that the pods send to each other
  tls: strandline-tls # keys tls.crt, tls.key and ca.crt
  env: strandline-env # variables, such as AWS_ACCESS_KEY_ID or AZURE_STORAGE_KEY; "" for none
  googleCredentials: "" # key credentials.json, for gs:// without a workload identity
  databaseCA: strandline-database-ca # key ca.crt; "" for none
  databasePassword: strandline-database-password # key pgpass; the secret need not exist

# By default, the writers turn on mirroring and make it the minimum acknowledgement. These values choose less.
# They change no setting that is already on, and the catalog remembers them. Later changes need strandline mirror or min-ack.
mirror:
  enable: always # or never
  # "" is no minimum, so a lost disk can lose acknowledged rows. A hook sets shared, except in helm upgrade.
  minAck: mirrored

kafka:
  enabled: false # serve the Kafka protocol on port 9092 of each writer
  autoCreateTopics: true # create a topic when a client first uses it
  keepSessions: false # leave connections open when a password is set again, as Kafka does. Recommended with Strimzi's User Operator
  # Tokens, SCRAM users and ACLs need no values. These two sections add other ways to log in.
  clientCertificates:
    caSecret: "" # an existing secret whose key ca.crt has the CAs of the clients' certificates
    principalRules: "" # as Kafka's ssl.principal.mapping.rules; "" uses the whole subject
  oidc:
    issuer: "" # the iss claim of OAUTHBEARER tokens; an https URL if the keys come from discovery
    audience: [] # required with issuer: the accepted values of the aud claim
    claim: "" # the claim that names the user; "" for sub
    audienceClaim: "" # the claims that may hold the audience, separated by commas; "" for aud
    # One of these three replaces discovery.
    keysURL: "" # the https URL of the issuer's JSON Web Key Set
    keysSecret: "" # an existing secret whose key jwks.json has that set
    keysFromCluster: false # fetch the keys of this cluster's service accounts. It mounts a service account token in the writers
    caSecret: "" # an existing secret whose key ca.crt has the issuer's private CA. The writers add it to their system CAs
  # One address for all writers, with TLS and authentication: the Service strandline-entry, which prefers the client's zone.
  # See docs/guides/zones.md.
  entry:
    enabled: false
    type: ClusterIP # for clients outside the cluster, LoadBalancer or NodePort
    host: "" # the name that clients use and the certificate includes; required except for ClusterIP, where "" is strandline-entry.NAMESPACE.svc
    port: null # the bootstrap port: 9500 by default, or 30000 for NodePort
    # The number of ports after it; must be at least the deployment's shard count. By default, an existing Service keeps its ports,
    # and a new one gets 32, or 16 as a LoadBalancer for up to 8 writers. Set it with helm template or Argo CD, which see no Service.
    shards: null
    sourceRanges: [] # required for LoadBalancer: the clients' networks, such as 10.0.0.0/8
    trafficPolicy: Cluster # Local keeps outside clients' addresses, but only nodes with a writer then accept them
    annotations: {}
    relayWindow: "" # 10ms to 1s, usually 100ms: send large messages between zones through the bucket. Needs zones.enabled
  # For clients outside the cluster, always with TLS and authentication: the Service strandline-kafka, and strandline-kafka-N for writer N.
  external:
    enabled: false
    domain: "" # required: clients reach each Service at NAME.DOMAIN
    type: LoadBalancer # on port 9094; or NodePort
    sourceRanges: [] # required for LoadBalancer: the clients' networks, such as 10.0.0.0/8
    nodePort: 30940 # for NodePort: that of strandline-kafka. The writers use the ports after it
    trafficPolicy: Cluster # Local keeps the clients' addresses, but only a writer's own node then accepts them
    annotations: {}

# The registry with which the console decodes Avro, Protobuf and JSON records; see docs/guides/console.md.
schemaRegistry:
  url: "" # such as https://USER:PASSWORD@registry:8081. Credentials make the settings file a Secret
  caSecret: "" # an existing secret whose key ca.crt has the registry's private CA

# A continuous backup and its daily prune; see docs/guides/backup.md.
backup:
  enabled: false
  to: "" # required: the destination, such as s3://vault/prod?region=eu-west-1
  every: 1m # in s, m or h. StrandlineBackupStale allows three intervals, and at least 15 minutes
  keep: 7d # in h or d, and at least 2h
  pruneSchedule: "17 3 * * *" # in UTC
  suspendPrune: false # set it during a restore
  caSecret: "" # an existing secret whose key ca.crt has the stores' private CAs, for URLs with ca=/etc/strandline/tls/ca.crt
  # Each needs an existing secret with variables such as AWS_ACCESS_KEY_ID, or an existing account, that no other pod uses.
  # For gs://, googleCredentialsSecret can name a secret with the key credentials.json instead.
  # Both also accept resources, tmpSize, env, podAnnotations, podLabels, nodeSelector, tolerations and affinity.
  run: {envSecret: "", serviceAccountName: ""}
  prune: {envSecret: "", serviceAccountName: ""}

# Admits only Strandline's pods and these peers, except to kafka.external and to a kafka.entry that is not ClusterIP.
networkPolicy:
  enabled: false
  clients: [{namespaceSelector: {}}] # every pod. Add an ipBlock if service.type is not ClusterIP

zones:
  # Spread the writers over the zones, and give each its node's zone, which Kafka clients see as its rack.
  enabled: false
  # DoNotSchedule enforces the spread, but a writer stays pending if its existing volume is in the wrong zone.
  whenUnsatisfiable: ScheduleAnyway
  # Before Kubernetes 1.35, a pod cannot read its zone. List the zones of the writers' volumes, from writer 0 on.
  byOrdinal: []

# The Service strandline, in front of the writers.
service:
  type: ClusterIP
  nodePort: null # a fixed node port for 8420
  annotations: {}

serviceAccount:
  # For a workload identity: eks.amazonaws.com/role-arn, iam.gke.io/gcp-service-account or azure.workload.identity/client-id.
  # The last also labels this account's pods. With another account, put azure.workload.identity/use: "true" in podLabels.
  annotations: {}

# Both need the Prometheus Operator.
serviceMonitor:
  enabled: false
  tokenSecret: strandline-metrics # key token: a token with the view scope
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

writer:
  replicas: 3
  # Kubernetes allows no change to these two after the install.
  storage: 50Gi
  storageClass: ""
  # A further wait after each new pod is ready. Rollouts ignore it before Kubernetes 1.34.
  minReadySeconds: 40
  terminationGracePeriodSeconds: 180 # longer than shutdown-timeout
  tmpSize: 5Gi # scans spill up to 4 GiB
  resources:
    requests: {cpu: "1", memory: 1Gi}
    limits: {memory: 3Gi}
  # The reader and the auditor accept the following too.
  secrets: {} # env, googleCredentials and databasePassword, for this role only
  serviceAccountName: "" # an existing account, instead of the chart's
  env: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {} # by default, a role's pods prefer different nodes

reader:
  replicas: 2
  terminationGracePeriodSeconds: 60 # longer than shutdown-timeout
  tmpSize: 5Gi # scans spill up to 4 GiB
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 2Gi}

auditor:
  replicas: 2
  terminationGracePeriodSeconds: 180 # longer than shutdown-timeout
  tmpSize: 8Gi # 4 GiB each for compaction and for scans
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 2Gi}
