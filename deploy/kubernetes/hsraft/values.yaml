# Where clients log in. Required.
serverUrl: ""        # https://hs.example.com
# Nodes are called <node>.<baseDomain>. Empty: tailnet. and the domain of serverUrl.
baseDomain: ""

# 1, 3, 5 or 7 members. Three can lose one, five can lose two. Before you lower it, members must leave: runbook kubernetes.
replicas: 3
image:
  repository: hsraft
  # Empty: the appVersion of the chart. With a tag that moves, such as latest, members can run different programs.
  tag: ""
  digest: ""         # sha256:…
  pullPolicy: IfNotPresent
  pullSecrets: []    # [{name: registry}]

# The certificate for clients; it must be good for the host of serverUrl, and for the relays' names (relays.expose: LoadBalancer).
tls:
  # false: members speak plain HTTP, and something of yours in front of them speaks TLS.
  enabled: true
  # A Secret of type kubernetes.io/tls. With an issuer it is made by cert-manager.
  secretName: hsraft-tls
  issuer: ""         # letsencrypt
  issuerKind: ClusterIssuer

# The Service behind serverUrl.
clients:
  type: LoadBalancer
  annotations: {}
  # A fixed port on the nodes, for NodePort and LoadBalancer. 0: Kubernetes picks one.
  nodePort: 0
  # true: a pod without a quorum is not ready, and the Service <name>-any has all pods. Only with an Ingress that falls back to
  # that Service. false: such a pod stays ready unless the other pods have a quorum.
  preferQuorum: false

# Clients reach the relay of each member by itself (TCP for DERP, UDP 3478 for STUN).
relays:
  # LoadBalancer: a Service for each member, called <pod>.<host of serverUrl>; give these names to the addresses, or let
  #   external-dns do it.
  # HostPort: at the address of the node that a pod runs on, TCP 8443; for nodes that clients can reach.
  # None: no relays; name others in config.derp.urls.
  expose: LoadBalancer
  annotations: {}
  # Each relay's Service has a TCP and a UDP port, which some load balancer controllers refuse. Either name a controller that
  # accepts it, or set separateStun: UDP then gets a second Service at the same address, which needs addresses.
  loadBalancerClass: ""
  separateStun: false
  addresses: []      # reserved addresses, one for each member: [203.0.113.1, 203.0.113.2, 203.0.113.3]

storage:
  size: 10Gi
  className: ""      # empty: the default of the cluster
# Two members on one node would be lost together. Required, or Preferred where there are fewer nodes than members.
spread: Required
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }
nodeSelector: {}
tolerations: []
# A deleted pod waits while the quorum needs it, for at most this long less 30 s. Then Kubernetes stops it anyway.
terminationGracePeriodSeconds: 1800

serviceAccount:
  create: false
  name: ""           # empty: the release's name if it is created, otherwise the namespace's default
  annotations: {}
# As in a pod's specification: for cluster.backup_dir, derp.paths or a CA bundle. Mount them outside /etc/hsraft.
extraVolumes: []     # [{name: backup, persistentVolumeClaim: {claimName: backup}}]
extraVolumeMounts: []  # [{name: backup, mountPath: /backup}]
extraEnv: []

# Restores the newest backup instead of creating a cluster. It has no effect while any member has data.
restore:
  enabled: false
  # A Secret with the key recovery-key. Delete it after the restore.
  secretName: hsraft-recovery-key
  # Another source than the configured backup location, or one cluster in it; and an earlier time.
  from: ""           # s3://backups/hsraft/eevrtmpj
  at: ""             # "2026-09-01T10:00:00Z"
  # With from or at: the id of the newest cluster in the backup location, whose later changes are discarded. The log names it.
  replaces: ""

# Any key of /usr/share/doc/hsraft/config.yaml, such as
#   config: {dns: {nameservers: {global: [1.1.1.1]}}, cluster: {backup_url: "s3://backups/hsraft"}}
config: {}
# A Secret whose keys are variables: HSRAFT_OIDC_CLIENT_SECRET, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, …
secretEnv: ""
# A Secret with the key join.pem, that all members share. Empty: created at the first install, and kept.
joinSecret: ""

# For the operator of Prometheus: which members there are, and what wakes somebody.
monitoring:
  enabled: false
  labels: {}         # what your Prometheus looks for, such as {release: prometheus}
