# Sample hsraft configuration with the commonly used settings. `hsraft init` writes a much shorter file, which is the
# same on every member. To check a file without starting a member, run:
#   hsraft configtest --config /etc/hsraft/config.yaml
#
# Settings marked (shared) are stored in the cluster. They are taken from this file when the cluster is created, and
# after an edit by a restart or by hsraft settings reload, which also lists the changes that require a restart.
# For all settings, with their types and defaults, see docs/reference/configuration.md.

# The URL that clients use to log in. It must reach every member: use a DNS name with one address per member, or a
# load balancer. (shared)
server_url: https://hs.example.com
# Address of the client port, which serves the control protocol, the API and, unless cluster.derp_listen_addr is
# set, DERP.
listen_addr: 0.0.0.0:443
# Address that serves /metrics, /metrics/nodes, /livez and /readyz. If unset, the port is not opened.
metrics_listen_addr: 127.0.0.1:9090
# Address of the gRPC API for Headscale's CLI. The port is opened only when TLS is configured or grpc_allow_insecure
# is true.
grpc_listen_addr: 127.0.0.1:50443
# Serve gRPC without TLS.
# grpc_allow_insecure: true
# Addresses or prefixes of reverse proxies whose X-Forwarded-For header is trusted.
# trusted_proxies: [127.0.0.1, "::1"]

prefixes:
  # IPv4 range for node addresses, within 100.64.0.0/10. If only one of the two prefixes is set, nodes get no
  # address of the other family. (shared)
  v4: 100.64.0.0/10
  # IPv6 range for node addresses, within fd7a:115c:a1e0::/48. (shared)
  v6: fd7a:115c:a1e0::/48
  # How addresses are assigned to new nodes. (shared)
  allocation: sequential

derp:
  server:
    # Run the embedded DERP relay. Each member's relay is a separate region.
    enabled: true
    # Region code of this member's relay.
    # region_code: hs1
    # Region name of this member's relay.
    # region_name: hs1
    # Allow only nodes of this tailnet to use the relay.
    verify_clients: true
    # UDP address of the STUN server. If unset, STUN is not served.
    stun_listen_addr: 0.0.0.0:3478
    # Add this member's relay to the DERP map.
    automatically_add_embedded_derp_region: true
    # Make clients use the members' relays only while no relay host or external region responds. (shared)
    # last_resort: true
    # IPv4 address of the relay in the DERP map. Set it to none to disable IPv4.
    # ipv4: 203.0.113.1
    # IPv6 address of the relay in the DERP map. Set it to none to disable IPv6.
    # ipv6: 2001:db8::1
  # URLs of DERP maps, which the leader fetches. Later maps override earlier ones, and a failed fetch changes
  # nothing. In a map, nomeasurenohome: true keeps nodes from choosing a region as their home, and
  # homeparams.regionscore makes a region more (0.5) or less (2) preferred.
  urls: []
  # Files that contain DERP maps in Headscale's or Tailscale's format. They override derp.urls. (shared)
  paths: []
  # How often derp.urls is fetched. The minimum is 1m.
  update_frequency: 3h

node:
  # Require approval (hsraft nodes approve) for nodes that are added by a sign-in. (shared)
  approval: false
  # Lifetime of node keys. 0 means that keys do not expire. (shared)
  expiry: 0
  ephemeral:
    # How long an ephemeral node can be offline before it is deleted. Must be longer than 65s. (shared)
    inactivity_timeout: 30m

# Obtain the server certificate for this name or public IP address through ACME. All members share the certificate.
# If none of this key, tls_cert_path and cluster.certificate_name is set, the member serves plain HTTP.
tls_letsencrypt_hostname: hs.example.com
# Path to the server certificate chain in PEM format. The file is reloaded when it changes. Requires tls_key_path.
# tls_cert_path: /etc/hsraft/tls/fullchain.pem
# Path to the private key for tls_cert_path. The hsraft user must be able to read it.
# tls_key_path: /etc/hsraft/tls/privkey.pem

log:
  # Log level: error, warn, info, debug, trace, or a filter such as node::control=debug,info. RUST_LOG takes
  # precedence.
  level: info
  # Format of the log output.
  format: text

policy:
  # If set to database, policy.path is ignored.
  mode: file
  # Path to the policy. A reload or a restart applies edits of that file. An empty file is rejected, unless the
  # configuration has Headscale's database section, in which case it means no policy. (shared)
  path: ""

dns:
  # Enable MagicDNS, which gives nodes names such as laptop.tailnet.example.net. (shared)
  magic_dns: true
  # Domain of the MagicDNS names. The host of server_url must not be in this domain. (shared)
  base_domain: tailnet.example.net
  # Make clients use only the resolvers in dns.nameservers.global instead of their local ones. (shared)
  override_local_dns: true
  nameservers:
    # DNS resolvers for clients. Each is an IP address, an https:// URL, or an entry such as {address:
    # 10.0.0.53, use_with_exit_node: true}, which clients 1.88 and later also query while they use an exit node.
    # (shared)
    global: [1.1.1.1, 9.9.9.9]
    # DNS resolvers for specific domains (split DNS). (shared)
    split: {corp.example.com: [10.0.0.53]}
  # Search domains in addition to dns.base_domain. (shared)
  search_domains: []
  # Additional DNS records for clients: A, AAAA, or a CNAME that points to a node or another record. A name
  # without a dot is also served under dns.base_domain. (shared)
  extra_records: [{name: printer.tailnet.example.net, type: A, value: 100.64.0.9}]

# Path of the admin socket, which the CLI uses on this host.
unix_socket: /run/hsraft/hsraft.sock
# File mode of unix_socket.
unix_socket_permission: "0o770"

http:
  cors:
    # Origins that are allowed to call the API from a browser (CORS).
    allowed_origins: []

# oidc:
#   # Issuer URL of the OpenID Connect identity provider. If unset, register nodes with a pre-auth key or with
#   # hsraft nodes register.
#   issuer: https://idp.example.com
#   # Client ID registered with the identity provider.
#   client_id: hsraft
#   # Path to a file that contains the client secret. The path can include variables such as
#   # ${CREDENTIALS_DIRECTORY}.
#   client_secret_path: /etc/hsraft/oidc-secret
#   # Scopes to request from the identity provider. (shared)
#   scope: [openid, profile, email]
#   # Email domains that are allowed to sign in. An empty list allows all domains. (shared)
#   allowed_domains: [example.com]
#   # Users must be in one of these groups to sign in. If the list is empty, no group is required. (shared)
#   allowed_groups: []
#   # Email addresses that are allowed to sign in. An empty list allows all addresses. (shared)
#   allowed_users: []

logtail:
  # Allow clients to send their logs to Tailscale. (shared)
  enabled: false

taildrop:
  # Allow clients to send files to each other with Taildrop. (shared)
  enabled: true

# auto_update:
#   # Whether new clients update themselves automatically. If unset, each user decides. A client keeps the first
#   # value that it receives. (shared)
#   enabled: true
#   # Clients older than this version report that an update is available, and are updated if they allow it. (shared)
#   latest_version: 1.102.1
#   # Clients older than this version report that an urgent update is available, and are updated if they allow it.
#   # (shared)
#   secure_version: 1.98.2

# Make clients use a random WireGuard port. (shared)
randomize_client_port: false

presence:
  # How long a node stays online after its map stream ends. (shared)
  grace: 10s
  # How long a node stays online after its member fails. This is added to the 120 seconds that a client needs to
  # notice. (shared)
  member_loss_grace: 60s

cluster:
  # Name of this member. It must be a DNS label that is unique in the cluster.
  # name: hs1
  # Path of the data directory.
  data_dir: /var/lib/hsraft
  # Address of the peer port, which other members connect to with mutual TLS. Allow access from members only.
  # peer_listen_addr: 0.0.0.0:7443
  # The host:port that other members use to connect to this member. If DNS points directly at the members, clients
  # receive the same address for the relay, STUN and the dial plan.
  # peer_advertise_addr: 10.0.0.1:7443
  # Lower limit of the election timeout for the whole cluster: 150 ms (auto, lan), 300 ms (cautious) or 1 s (wan).
  # Above this limit, Raft timing adapts to network and disk latency automatically.
  timing: auto
  # What a new member does if its disk takes more than 1 s to sync: exit with code 16 (refuse) or log a warning
  # (warn).
  timing_check: refuse
  # Remove a voter that has been unreachable for this long, if a learner can replace it. The minimum is 1m. 0
  # disables automatic removal.
  # auto_remove_after: 24h
  # Number of log entries between snapshots. The minimum is 100.
  snapshot_every: 10000
  # Directory for backups, which must be the same on every member. A full backup is written every hour, and the
  # log is archived every 10 s.
  # backup_dir: /backup/hsraft
  # S3 bucket for backups, as an alternative to cluster.backup_dir.
  # backup_url: s3://backups/hsraft
  # backup_s3:
  #   # URL of the S3 endpoint.
  #   endpoint: https://s3.example.com
  #   # S3 region.
  #   region: eu-central-1
  # Path to the sealing key, which decrypts the cluster's secrets. See docs/cluster/key-rotation.md.
  # sealing_key_path: /run/credentials/hsraft.service/sealing.key
  # Writes are refused when free disk space falls below this many MiB.
  # disk_low_mib: 256
  # Disk space in MiB that is reserved so that the member can keep serving reads when the disk is full.
  # disk_reserve_mib: 64
  # Allow drills to inject faults into this member. See docs/cluster/drills.md.
  # drills: true
  # Periods during which drills are not allowed, each written as START/END.
  # drills_freeze: ["2026-12-20T00:00:00Z/2027-01-04T00:00:00Z"]
  # Number of entries by nodes and jobs that the audit log keeps, and the least number of others, from 100 to
  # 1000000. (shared)
  # audit_rows: 10000
  # How long the audit log keeps the changes that people make, and the backup location keeps its copy. (shared)
  # audit_retention: 366d
  # Serve the certificate that the cluster stores for this name. Upload it with hsraft cluster cert set --cert
  # FILE --key FILE.
  # certificate_name: hs.example.com
  # URL that reaches only this member. The relay's host name is derived from it.
  # client_url: https://hs1.example.com
  # Addresses that clients use to reach this member. They are used for cluster.dial_plan and for the member's
  # relay.
  # client_addresses: [203.0.113.1, "2001:db8::1"]
  # URLs to serve in addition to server_url, such as an earlier one that nodes still use. If listen_addr has the
  # port of server_url, their ports are opened too.
  # extra_urls: ["http://203.0.113.1:8080"]
  # While no other certificate is configured, generate one for the relay and pin it in the DERP map. The client
  # ports then accept both TLS and plain HTTP.
  # self_signed_certificate: true
  # Send the members' addresses to clients, so that they can reconnect without DNS. Drained and unreachable
  # members are omitted. Enable this only if there is no proxy and all members use the same port. (shared)
  dial_plan: false
  # Gradually move clients to other members if their home relay is on this one, or if it has many more clients
  # than others. See docs/cluster/load-balancers.md.
  # rebalance_clients: true
  # cert_dns:
  #   # How DNS challenges for tailscale cert are published: answer (the members are the name servers for
  #   # dns.base_domain) or update (RFC 2136). See docs/tailnet/https-certificates.md. (shared)
  #   mode: answer
  #   # In answer mode, the address of the DNS port (UDP and TCP).
  #   listen_addr: 0.0.0.0:53
  #   # In answer mode, the host names of the name servers.
  #   name_servers: [hs1.example.com, hs2.example.com, hs3.example.com]
  #   # In update mode, the DNS server to send updates to. The default port is 53.
  #   update_server: ns1.example.com:53
  #   # In update mode, the zone that contains dns.base_domain.
  #   update_zone: ts.example.com
  #   # In update mode, the name of the TSIG key (tsig-keygen -a hmac-sha256 NAME).
  #   tsig_key_name: hsraft
  #   # Path to a file that contains the TSIG secret.
  #   tsig_secret_path: /etc/hsraft/tsig
  # Separate address for the relay. If unset, DERP is served on listen_addr.
  # derp_listen_addr: 0.0.0.0:8443
  # Host name of the relay. It must match the relay's certificate.
  # derp_host_name: hs1.example.com
  # Port of the relay in the DERP map.
  # derp_port: 8443
  # STUN port of the relay in the DERP map.
  # derp_stun_port: 3478
  # Path to the relay's certificate chain in PEM format.
  # derp_tls_cert_path: /etc/hsraft/derp-cert.pem
  # Path to the private key for the relay's certificate.
  # derp_tls_key_path: /etc/hsraft/derp-key.pem
