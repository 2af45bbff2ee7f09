# Three servers of a further group, in a namespace whose name replaces GROUP: see docs/INSTALLING.md.
# The build appends all other objects of kubernetes.yaml.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tenure
  namespace: GROUP
data:
  tenure-0.toml: |
    data = "/var/lib/tenure/data"
    token_key = "/etc/tenure/key/token.key"
    bind = "0.0.0.0"
    names = ["tenure", "tenure.GROUP", "tenure.GROUP.svc", "tenure.GROUP.svc.cluster.local"]
    [listen]
    http = "tenure-0.members.GROUP.svc:7600"
    client = "tenure-0.members.GROUP.svc:7601"
    peer = "tenure-0.members.GROUP.svc:7602"
    [join]
    addresses = ["tenure.tenure.svc:7600"]
    token_file = "/etc/tenure/key/invitation"
  tenure-1.toml: |
    data = "/var/lib/tenure/data"
    token_key = "/etc/tenure/key/token.key"
    bind = "0.0.0.0"
    names = ["tenure", "tenure.GROUP", "tenure.GROUP.svc", "tenure.GROUP.svc.cluster.local"]
    [listen]
    http = "tenure-1.members.GROUP.svc:7600"
    client = "tenure-1.members.GROUP.svc:7601"
    peer = "tenure-1.members.GROUP.svc:7602"
    [join]
    addresses = ["tenure.tenure.svc:7600"]
    token_file = "/etc/tenure/key/invitation"
  tenure-2.toml: |
    data = "/var/lib/tenure/data"
    token_key = "/etc/tenure/key/token.key"
    bind = "0.0.0.0"
    names = ["tenure", "tenure.GROUP", "tenure.GROUP.svc", "tenure.GROUP.svc.cluster.local"]
    [listen]
    http = "tenure-2.members.GROUP.svc:7600"
    client = "tenure-2.members.GROUP.svc:7601"
    peer = "tenure-2.members.GROUP.svc:7602"
    [join]
    addresses = ["tenure.tenure.svc:7600"]
    token_file = "/etc/tenure/key/invitation"
