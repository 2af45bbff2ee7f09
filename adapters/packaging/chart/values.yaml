# See docs/KUBERNETES.md. A namespace has one release, since the objects have fixed names.

# The image, with its tag.
image: tenure
# Names of secrets for the registry.
imagePullSecrets: []

# The number of servers: 3, 5, 7 or 9. It is fixed at the installation.
size: 3
# The volume of each server. Kubernetes refuses a later change of these.
storage:
  size: 4Gi
  # Empty for the default class.
  className: ""
# No limit of CPU: a throttled leader loses its lead.
resources:
  requests: { cpu: 250m, memory: 256Mi }

# Servers always run on different nodes, and prefer different availability zones. DoNotSchedule requires that.
zoneSpread: ScheduleAnyway
nodeSelector: {}
tolerations: []

# The secret with the file `token.key`. That of a further group also has `invitation`.
tokenKeySecret: token-key
clusterDomain: cluster.local
# Further names for the servers' certificates, such as that of a load balancer.
names: []
# In a cluster with only IPv6, write "::".
bind: 0.0.0.0

# For a further group: the namespace of the first group, which is called home.
home: ""

rollout:
  # Whether a change replaces the pods by itself. That needs a ValidatingAdmissionPolicy, which belongs to no
  # namespace. Without the permission to create one, set this to false, and run `kubernetes-rollout` after a change.
  automatic: true

backup:
  # The PersistentVolumeClaim for the backups. Empty for no backups.
  claim: ""
  # The secret whose file `api-key` has the permission `backup`.
  secret: tenure-backup
  # Each run replaces the backup of the same day of the week.
  schedule: "17 3 * * *"

# Objects for the Prometheus Operator.
monitoring:
  serviceMonitor: false
  # The rules cover all releases, so one of them is enough for each Prometheus.
  prometheusRule: false
  # The secret with the files `ca.crt` and `api-key`. The key must have no line end.
  secret: tenure-metrics
  # The labels by which your Prometheus selects the two objects.
  labels: {}

networkPolicy:
  # Closes the peer port to all but the servers.
  enabled: false
  # The entries of `from` for the other ports: clients, Prometheus and other groups. Empty allows all.
  clients: []

# Pods that start only mount their volumes, and run no server. No pod is replaced by itself.
maintenance: false
# The cluster was restored from a backup on `tenure-0`, and the other servers have joined it.
restored: false
