# docs/kubernetes.md is the guide to these values.

# 1, or 3 and more. Change it only through this value, never with kubectl scale.
replicas: 3

image:
  repository: millrace
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# Any broker setting, such as log.retention.hours: 24. A change restarts the nodes one by one.
settings:
  min.insync.replicas: 2
  # Only for a release that began with 0.10.0 or earlier, until it is at feature level 16. A new one ignores it.
  millrace.keep.compressed: auto

# Kubernetes does not let an upgrade change these.
storage:
  size: 100Gi
  className: "" # empty for the default class

# The broker is told the memory limit, which must be in Mi, Gi, M or G. It covers the page cache too.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# How long a node that is told to stop keeps serving while the partitions or the quorum cannot spare it.
shutdownWaitSeconds: 1800

# The rate at which replicas move off the nodes that a scale-down removes, such as 50MB. Empty for no limit.
shrinkThrottle: ""

# The percentage of each remaining disk that a scale-down must leave free. 0 for the default, a tenth of its usable space.
shrinkKeepFree: 0

# The numbers of the Pods that start without their broker, for repair, recovery and restore. Delete a running Pod to stop its broker.
maintenance: []

# A Secret with the keys cluster.secret, admin-token and, with auth, admin-password. If empty, a Job creates one, once.
existingSecret: ""

# Either of these turns on TLS for all clients and the admin page. A renewed certificate needs no restart.
tls:
  secretName: "" # a Secret with tls.crt, tls.key and ca.crt
  certManager:
    issuerRef: {} # such as {name: our-ca, kind: ClusterIssuer}
    extraNames: [] # further DNS names and IP addresses

auth:
  # SCRAM logins, with the super user admin. With false, whoever can connect may read and delete everything.
  # auto is true, except that it stops the upgrade of a release without logins, whose clients would be locked out.
  enabled: auto
  acls: true # with logins, refuse what no ACL allows
  superUsers: [] # further user names
  clientCASecret: "" # a Secret with ca.crt; clients with a certificate from that CA log in on port 9095, and from outside on 9096

# Topics, users, ACLs and quotas in Strimzi's format, applied after every install and upgrade.
apply:
  resources: [] # KafkaTopic and KafkaUser objects
  configMap: "" # an existing ConfigMap of such files
  secrets: [] # the Secrets that hold the users' passwords
  exact: false # recommended: revoke the ACLs, quotas and configs that a declared user or topic has beyond its file
  prune: false # delete what has left the files, including topics with their records

# Access from outside Kubernetes, through one Service for each node and one to bootstrap from.
external:
  type: "" # LoadBalancer or NodePort
  domain: "" # each node advertises POD.DOMAIN
  nodes: [] # by Pod number: {host: NAME or ADDRESS, annotations: {...}}; host takes precedence over domain
  nodePort: 30092 # NodePort: the port to bootstrap from; the nodes take those after it. Client certificates use each plus 100.
  annotations: {} # of all these Services
  sourceRanges: [] # LoadBalancer: the networks that may connect
  allowAnonymous: false # allow this with auth.enabled: false

racks:
  enabled: false # each node takes its rack from a label of its host, which needs a ClusterRole to read Nodes
  label: topology.kubernetes.io/zone
  localConsumers: true # a consumer that sets client.rack reads from a replica in that rack
  compression: false # compress replication between racks, which spends CPU to save traffic

tiering:
  url: "" # such as s3://logs/prod
  region: ""
  endpoint: "" # for a server other than Amazon's
  credentialsSecret: "" # a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
  podRole: false # use the cloud role of the service account instead

mqtt:
  enabled: false # port 1883, or 8883 with TLS

monitoring:
  serviceMonitor: false # this and the rules need the Prometheus Operator
  alerts: false
  jmxRules: false # recording rules with the names of Kafka's JMX exporter; implies the next
  strimziLabels: false # the ServiceMonitor adds the labels by which Strimzi's dashboards select
  labels: {} # by which Prometheus selects the ServiceMonitor and the rules
  dashboard: false # a ConfigMap with the label grafana_dashboard, for Grafana's sidecar

# Without this policy, Pods of every namespace can connect. With it, the peer port is open only to the nodes, the external ports to
# everybody, and the others to these lists of NetworkPolicy peers.
networkPolicy:
  enabled: false
  clients: [{podSelector: {}}] # Kafka and MQTT; by default the Pods of this namespace
  admin: [{podSelector: {}}] # the admin page and the metrics

# "required" leaves a Pod pending rather than put two on one host, or spread unevenly over the racks.
spread: preferred
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# For the chart's Jobs, their Pods, and the Pod of helm test. A Job with a sidecar that keeps running never ends.
jobs:
  resources: {} # empty to request 10m and 32Mi, with limits of 500m and 512Mi
  labels: {} # such as {sidecar.istio.io/inject: "false"}
  annotations: {}

# For the brokers' Pods.
podLabels: {}
podAnnotations: {}
serviceAccountAnnotations: {}

podSecurityContext:
  runAsNonRoot: true
  fsGroup: 65532 # null on OpenShift, which assigns one
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# For the broker's container. A variable such as MILLRACE_SCHEMA_REGISTRY_USER_INFO takes a setting from a Secret.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

clusterDomain: cluster.local
fullnameOverride: ""
