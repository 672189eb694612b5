# docs/KUBERNETES.md explains these.

# Your build of deploy/Dockerfile.  Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Three nodes tolerate one failure, and five two.  Remove a node from the cluster before you lower this.
replicas: 3

# "helm upgrade" is refused if it could stop a pod while another is down.  The release's revision with this
# number, which the refusal names, is exempt.
forceRevision: 0

# ---- These count only when the cluster is created. ----

# The name of the objects, by default the release's.  Another name means another cluster, with new volumes.
fullnameOverride: ""

database: app

# A role that owns the database, and is no superuser.  Its password is application-password in the Secret.
application:
  user: ""

# A node that is too far behind for the log restarts its container and clones another node.  Its volume needs
# room for both copies.  For an existing cluster, put quorum.resync_by_clone into the settings below.
heal: true

# The files of /docker-entrypoint-initdb.d, by name.
initScripts: {}

# A Secret with the keys postgres-password, peer-password, monitor-password and, for application.user,
# application-password.  By default, the chart creates one.  "helm template" needs your own, also for TLS.
existingSecret: ""

tls:
  enabled: true
  # A Secret with ca.crt, tls.crt and tls.key, for the name *.NAME-nodes.NAMESPACE.svc.DOMAIN and those
  # that clients use.  By default, the chart creates one that is valid for ten years.
  existingSecret: ""

storage:
  size: 10Gi
  className: ""

clusterDomain: cluster.local

# Creates the cluster from a backup in backup.s3, if no pod has data.
restore:
  enabled: false
  # A time with its zone, such as "2026-12-24 10:00:00+00", or "latest".
  target: ""
  # The backup.path of the original, if it was another.
  path: ""
  # The node whose backups to use.  By default, the one that was the writer at that time.
  stanza: ""

# ---- These take effect at once. ----

# The Services NAME-writer and NAME-readers.
service:
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []
readerService:
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []

# Of the StatefulSet.
annotations: {}

# ---- A change of these restarts the pods, one at a time. ----

# PostgreSQL's settings.  Quote the values.
settings: {}

# Lines of pg_hba.conf.  They replace the rule that admits every role from any address with its password.
# The nodes keep their own rules.
loginRules: []
#  - hostssl app app 10.0.0.0/8 scram-sha-256

# Each node archives its WAL and takes backups, with pgBackRest.
backup:
  enabled: false
  s3:
    bucket: ""
    # Such as s3.eu-central-1.amazonaws.com or minio.example:9000.  It must have TLS.
    endpoint: ""
    region: ""
    # "path" for a server that does not take the bucket as part of its host name.
    uriStyle: host
  # In the bucket; by default /NAMESPACE/NAME.  Give each cluster its own.
  path: ""
  # A Secret with access-key-id and secret-access-key.  It may also have ca.crt, for the endpoint's
  # certificate, and cipher-pass, which encrypts the backups.
  existingSecret: ""
  # As in a crontab, with numbers, in UTC.
  schedule:
    full: "0 1 * * 0"
    differential: "0 1 * * 1-6"
  # Any point in this many days can be restored.
  retentionDays: 14
  # Other options of pgBackRest, such as process-max: 4.
  options: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}

podLabels: {}
podAnnotations: {}

# For the server's container and those of backup and restore, in the form of a pod's specification.
extraEnv: []
extraVolumeMounts: []
extraVolumes: []

# The chart creates this account.
serviceAccount:
  name: ""
  annotations: {}

resources:
  requests: {cpu: 250m, memory: 512Mi}
sidecarResources:
  requests: {cpu: 10m, memory: 32Mi}

# An exporter in each pod, on port 9187, with the queries that monitoring/alarms.yaml needs.
metrics:
  enabled: true
  # For the Prometheus Operator.  It replaces the pods' prometheus.io annotations.
  podMonitor:
    enabled: false
    labels: {}
    interval: ""

# No two pods share a value of this node label.  Use topology.kubernetes.io/zone to survive the loss
# of a zone, or "" to try the chart on one machine.
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []

# Any uid works.  Set these to null where the platform assigns them.
runAsUser: 999
fsGroup: 999
