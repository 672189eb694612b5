# Your build of deploy/Dockerfile.  Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Three nodes tolerate one failure, and five two.  Remove a node from the cluster before you lower this.
replicas: 3

# ---- These count only when the cluster is created. ----

database: app

# A node that is too far behind for the log restarts its container and clones another node.  Its volume needs
# room for both copies.  For an existing cluster, put quorum.resync_by_clone into the settings below.
heal: true

# The files of /docker-entrypoint-initdb.d, by name.
initScripts: {}

# A Secret with the keys postgres-password, peer-password and monitor-password.  By default, the chart
# creates one.  Name your own, also for TLS, if a tool renders the chart with "helm template".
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

# ---- A change of these restarts the pods, one at a time. ----

# PostgreSQL's settings.  Quote the values.
settings: {}

resources:
  requests: {cpu: 250m, memory: 512Mi}
sidecarResources:
  requests: {cpu: 10m, memory: 32Mi}

# An exporter in each pod, on port 9187, with the queries that monitoring/alarms.yaml needs.
metrics:
  enabled: true

# No two pods share a value of this node label.  Use topology.kubernetes.io/zone to survive the loss
# of a zone, or "" to try the chart on one machine.
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []

# Any uid works.  Set these to null where the platform assigns them.
runAsUser: 999
fsGroup: 999
