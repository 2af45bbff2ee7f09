# See docs/operate/kubernetes.md. A namespace has one release, since the objects have fixed names.

# False renders nothing. A parent chart can use it as its `condition`.
enabled: true

# The image, with its tag.
image: tenure
# Empty for the default of Kubernetes.
imagePullPolicy: ""
# Names of secrets for the registry.
imagePullSecrets: []

# The number of servers: 3, 5, 7 or 9, or 1 for a trial. It is fixed at the installation.
size: 3
# The volume of each server. Kubernetes refuses a later change of these.
storage:
  size: 4Gi
  # Empty for the default class.
  className: ""
# No limit of CPU: a throttled leader loses its lead.
resources:
  requests: { cpu: 250m, memory: 256Mi }

# Servers prefer different availability zones. DoNotSchedule requires that.
zoneSpread: ScheduleAnyway
nodeSelector: {}
tolerations: []
# Servers run on different nodes, unless you set `podAntiAffinity`. The pods of jobs get only `nodeAffinity`.
affinity: {}
priorityClassName: ""
# An existing account. The pods need no permission, and get a token only for `issuers`.
serviceAccountName: ""

# Each field replaces the same one in templates/_defaults.tpl, where the user and the groups are 7600.
podSecurityContext: {}
containerSecurityContext: {}
# Sets no user and no group, since OpenShift assigns them.
openshift: false

# For all objects of the chart. The pods get the labels too.
commonLabels: {}
commonAnnotations: {}
# For the pods of servers and of jobs.
podLabels: {}
podAnnotations: {}
# Variables of the servers, such as { name: TENURE_LOG_FORMAT, value: json }.
extraEnv: []

# The service for clients.
service:
  # ClusterIP, NodePort or LoadBalancer. Empty leaves the field unset, which means ClusterIP.
  type: ""
  annotations: {}
  loadBalancerSourceRanges: []

# One HTTPS address for all clients outside Kubernetes.
ingress:
  # Such as locks.example. Empty for no Ingress.
  host: ""
  # Empty for the default class.
  className: ""
  # The secret with the host's certificate. Empty for the controller's default certificate.
  tlsSecret: ""
  # Each replaces the same one in templates/_defaults.tpl, which has those for the controller of HAProxy Technologies
  # and for ingress-nginx. These two do not verify the servers by default. A controller that does needs the cluster's
  # `ca.crt` and the server name tenure.internal: for Traefik, name such a ServersTransport in `service.annotations`.
  annotations: {}

# A secret with your own certificate for the servers: `tls.crt` and `tls.key`, and optionally `client-ca.crt` and
# `crl.pem`. Running servers pick up its changes. See docs/operate/certificates.md.
tlsSecret: ""

# The servers' [[issuer]] settings: see docs/operate/sign-in.md. The files are those of `issuerSecret`.
#   - { url: "https://login.example", caFile: ca.crt, clientSecretFile: client-secret }  # also tokenFile and jwksFile
#   - { url: "https://kubernetes.default.svc.cluster.local", serviceAccount: true }  # uses the pod's own token and CA
issuers: []
issuerSecret: ""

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
  # Makes an update wait while another pod is down. It needs the permission to create a ValidatingAdmissionPolicy,
  # which belongs to no namespace.
  admissionPolicy: false

# A job runs `tenure apply` whenever these values or its pod change. See docs/operate/apply.md.
apply:
  # The text of the file, as from --set-file apply.file=cluster.toml. Empty for no job.
  file: ""
  # Also removes what the file omits.
  prune: false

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
  # The alerts of this release come with the ServiceMonitor, unless this is set.
  # prometheusRule: false
  # Further labels of each alert, such as { team: shop }.
  alertLabels: {}
  # The secret with the files `ca.crt` and `api-key`. The key must have no line end.
  secret: tenure-metrics
  # The labels by which your Prometheus selects the two objects.
  labels: {}

networkPolicy:
  # Closes the peer port to all but the servers.
  enabled: false
  # The entries of `from` for the other ports: clients, the ingress controller, Prometheus and other groups. Empty allows all.
  clients: []

# Pods that start only mount their volumes, and run no server. No pod is replaced by itself.
# A further pod mounts `backup.claim`.
maintenance: false
# The cluster was restored from a backup on `tenure-0`, and the other servers have joined it.
restored: false
