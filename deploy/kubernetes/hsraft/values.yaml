# The URL that clients connect to. Required.
serverUrl: ""        # https://hs.example.com
# Nodes are named <node>.<baseDomain>. The default for hs.example.com is tailnet.example.com.
baseDomain: ""

# 1, 3, 5 or 7 members. Three tolerate one failure, and five tolerate two.
# Before you lower this number, remove the members from the cluster: see docs/cluster/kubernetes.md.
replicas: 3
image:
  repository: hsraft
  # The default is the chart's appVersion. With a moving tag such as latest, members can run different versions.
  tag: ""
  digest: ""         # sha256:…
  pullPolicy: IfNotPresent
  pullSecrets: []    # [{name: registry}]

# The server certificate. It must cover the host of serverUrl and, with relays.expose=LoadBalancer, the relays' names.
tls:
  # If false, members serve plain HTTP, and a proxy in front of them must terminate TLS.
  enabled: true
  # A Secret of type kubernetes.io/tls. If issuer is set, cert-manager creates it.
  secretName: hsraft-tls
  issuer: ""         # letsencrypt
  issuerKind: ClusterIssuer

# The Service behind serverUrl.
clients:
  type: LoadBalancer
  annotations: {}
  # A fixed node port, for NodePort and LoadBalancer. If 0, Kubernetes picks one.
  nodePort: 0
  # If false, a pod without a quorum stays ready unless the other pods have a quorum.
  # If true, a pod without a quorum is never ready, and the Service <name>-any selects all pods. This requires an
  # Ingress that falls back to that Service.
  preferQuorum: false

# Clients connect to each member's relay directly (TCP for DERP, UDP 3478 for STUN).
relays:
  # LoadBalancer: one Service per member, reached as <pod>.<host of serverUrl>. Create these DNS records, or let
  #   external-dns create them.
  # HostPort: TCP 8443 on the Kubernetes node that runs the pod. Clients must be able to reach that node.
  # None: members run no relays. List external relays in config.derp.urls.
  expose: LoadBalancer
  annotations: {}
  # Each relay's Service has a TCP and a UDP port, which some load balancer controllers reject. Either select a
  # controller that accepts both, or set separateStun and addresses to give UDP a second Service at the same address.
  loadBalancerClass: ""
  separateStun: false
  addresses: []      # reserved addresses, one for each member: [203.0.113.1, 203.0.113.2, 203.0.113.3]

storage:
  size: 10Gi
  className: ""      # if empty, the default storage class
# Required keeps members on different Kubernetes nodes. Use Preferred if there are fewer nodes than members.
spread: Required
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }
nodeSelector: {}
tolerations: []
# A deleted pod waits while the quorum needs it, for at most this time minus 30 s. Then it stops anyway.
terminationGracePeriodSeconds: 1800

serviceAccount:
  create: false
  name: ""           # if empty, the release's name with create=true, and otherwise the namespace's default
  annotations: {}
# As in a pod specification. Use these for cluster.backup_dir, derp.paths or a CA bundle, mounted outside /etc/hsraft.
extraVolumes: []     # [{name: backup, persistentVolumeClaim: {claimName: backup}}]
extraVolumeMounts: []  # [{name: backup, mountPath: /backup}]
extraEnv: []

# Restores the newest backup instead of creating a cluster. It has no effect while any member has data.
restore:
  enabled: false
  # A Secret with the key recovery-key. Delete it after the restore.
  secretName: hsraft-recovery-key
  # Optional: a source other than the configured backup location (or one cluster in it), and an earlier time.
  from: ""           # s3://backups/hsraft/eevrtmpj
  at: ""             # "2026-09-01T10:00:00Z"
  # Required with from or at: the ID of the newest cluster in the backup location, whose later changes are discarded.
  # The first pod logs this ID.
  replaces: ""

# Any setting from /usr/share/doc/hsraft/config.yaml, for example
#   config: {dns: {nameservers: {global: [1.1.1.1]}}, cluster: {backup_url: "s3://backups/hsraft"}}
config: {}
# A Secret whose keys become environment variables: HSRAFT_OIDC_CLIENT_SECRET, AWS_ACCESS_KEY_ID, …
secretEnv: ""
# A Secret with the key join.pem, which all members share. If empty, the first installation creates one.
joinSecret: ""

# Creates a ServiceMonitor and alert rules for the Prometheus Operator.
monitoring:
  enabled: false
  labels: {}         # the labels that your Prometheus selects, such as {release: prometheus}
