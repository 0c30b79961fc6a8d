# One release runs one domain. docs/guides/deploy.md has the steps.
domain: eu

# Each region gets a StatefulSet of nodes (eu-west-0, ...) and one of routers (eu-west-router-0, ...).
regions:
  - name: eu-west
    nodes: 3
    routers: 2
    # The place where the routers stand, for their invitations.
    location: EU-DE
    # Keeps the pods, and so the data, in the region. Example: {topology.kubernetes.io/region: eu-west-1}
    nodeSelector: {}

image:
  repository: bailiwick
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The Secret with one invitation for each pod name. The default is bailiwick-<domain>-invitations.
invitationsSecret: ""

# A node advertises <pod>.<hostSuffix>. The default is bailiwick-<domain>.<namespace>.svc.cluster.local.
hostSuffix: ""

# The volume of each pod for its configuration, certificate and keys. Leave it out of backups of the data.
identity: {size: 1Gi, storageClass: ""}

node:
  # Each node of the domain needs a machine of its own. Set this only for trials: one machine may then hold a quorum.
  shareMachines: false
  # To change a size later, follow "Grow a disk" in docs/guides/deploy.md.
  data: {size: 20Gi, storageClass: ""}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  # See docs/guides/backup.md. The bucket must lie where the domain's data may.
  backup:
    # Example: s3://shop-backups-eu/bailiwick
    place: ""
    days: 7
    # A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and, for other providers, AWS_ENDPOINT.
    credentialsSecret: ""
  # An account that you have made, with a role for the bucket. Routers never get it.
  serviceAccountName: ""
  # Settings as variables. Example: {BAILIWICK_NODE_LEARNING__EVERY_HOURS: "24"}
  env: {BAILIWICK_LOG_FORMAT: json}
  # A Secret whose keys become files in /run/secrets/files/, for example Vault's token.
  filesSecret: ""
  tolerations: []

router:
  resources:
    requests: {cpu: 250m, memory: 256Mi}
  env:
    BAILIWICK_LOG_FORMAT: json
    # Kubernetes still sends connections for a moment after SIGTERM. Keep this below 10000: the pod has 20 s to stop.
    BAILIWICK_ROUTER_LIMITS__STOP_DELAY_MS: "5000"
  # A Secret whose keys become files in /run/secrets/files/, for example the console's client secret.
  filesSecret: ""
  # For an MMDB file, which is too large for a Secret. With `restartPolicy: Always`, an init container runs on and can
  # renew the file. The router holds the file in memory, and twice while it reads a new one.
  volumes: []
  volumeMounts: []
  initContainers: []
  tolerations: []
  # The public port, in one Service for each region. It speaks clear text, so put a proxy with TLS before it.
  service: {type: ClusterIP, port: 80, annotations: {}}

# Lists of peers have Kubernetes' form, for example [{ipBlock: {cidr: 10.8.0.0/16}}].
networkPolicy:
  enabled: true
  # Further namespaces with releases of this Bailiwick cluster.
  namespaces: []
  # Peers outside this Kubernetes cluster: nodes of this domain, nodes of other domains, routers of any domain.
  ownNodes: []
  foreignNodes: []
  routers: []
  # Peers that run "bailiwick status" and "bailiwick cluster" for this domain.
  operators: []
  # Peers that may reach the admin ports: metrics, and the routers' console.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  # Further egress rules. Narrow the default to your login provider and your bucket, and add your trace collector.
  # A bucket on another port than 443, such as MinIO on 9000, needs a rule of its own.
  egress:
    - ports: [{port: 443, protocol: TCP}]

# Both need the Prometheus Operator.
monitoring:
  serviceMonitor: false
  # The text of a rule file: --set-file monitoring.rules=deploy/monitoring/alerts.yml
  rules: ""
  # The labels by which your Prometheus selects both.
  labels: {}
