# Where clients log in. Required.
serverUrl: ""        # https://hs.example.com
# Nodes are called <node>.<baseDomain>. Empty: tailnet. and the domain of serverUrl.
baseDomain: ""

# 1, 3, 5 or 7 members. Three can lose one, five can lose two.
replicas: 3
image:
  repository: hsraft
  tag: latest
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
  # true: a pod without a quorum is not ready, and the Service <name>-any has all pods. Only with an Ingress that falls back to
  # that Service. false: such a pod stays ready, and sends its clients to the others by itself.
  preferQuorum: false

# Clients reach the relay of each member by itself (TCP for DERP, UDP 3478 for STUN).
relays:
  # LoadBalancer: a Service for each member, called <pod>.<host of serverUrl>; give these names to the addresses, or let
  #   external-dns do it.
  # HostPort: at the address of the node that a pod runs on, TCP 8443; for nodes that clients can reach.
  # None: no relays; name others in config.derp.urls.
  expose: LoadBalancer
  annotations: {}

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
