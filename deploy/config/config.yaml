# Every key that people set, with a value to copy. `hsraft init` writes a file of some fifteen lines, the same for all members.
# Check a file without starting anything: hsraft configtest --config /etc/hsraft/config.yaml
#
# (shared): the value is part of the cluster. The file counts when the cluster is created, and after a reload:
# systemctl reload hsraft. The log then names the keys that need a restart.
# Types and defaults: runbook configuration.

# The URL at which clients log in. All members answer under it: a name with one address per member, or a load
# balancer. (shared)
server_url: https://hs.example.com
# Client port: control protocol, API and, without cluster.derp_listen_addr, DERP.
listen_addr: 0.0.0.0:443
# Port of /metrics, /metrics/nodes, /livez and /readyz; not opened unless set.
metrics_listen_addr: 127.0.0.1:9090
# gRPC port for Headscale's command line. Opened only with a client certificate or grpc_allow_insecure.
grpc_listen_addr: 127.0.0.1:50443
# Serves gRPC without TLS.
# grpc_allow_insecure: true
# Reverse proxies whose X-Forwarded-For names the client: addresses or prefixes.
# trusted_proxies: [127.0.0.1, "::1"]

prefixes:
  # IPv4 addresses of nodes; within 100.64.0.0/10. With only one prefix set there is none of the other family.
  # (shared)
  v4: 100.64.0.0/10
  # IPv6 addresses of nodes; within fd7a:115c:a1e0::/48. (shared)
  v6: fd7a:115c:a1e0::/48
  # How addresses are chosen. (shared)
  allocation: sequential

derp:
  server:
    # Runs a DERP relay in this member, as a region of its own.
    enabled: true
    # Region code of this member's relay.
    # region_code: hs1
    # Region name of this member's relay.
    # region_name: hs1
    # Only nodes of the tailnet may use the relay.
    verify_clients: true
    # STUN port (UDP).
    stun_listen_addr: 0.0.0.0:3478
    # Lists the relay in the DERP map.
    automatically_add_embedded_derp_region: true
    # IPv4 address of the relay in the DERP map; none: no IPv4.
    # ipv4: 203.0.113.1
    # IPv6 address of the relay in the DERP map; none: no IPv6.
    # ipv6: 2001:db8::1
  # DERP maps that the leader fetches, following redirects. Later maps win; a map that cannot be fetched changes
  # nothing. A region with nomeasurenohome: true is no node's home; homeparams.regionscore prefers regions (0.5)
  # or avoids them (2).
  urls: []
  # Files with DERP maps, in Headscale's or Tailscale's form; they win over derp.urls. (Restart when derp.urls is
  # set.)
  paths: []
  # Interval for fetching derp.urls; at least 1m.
  update_frequency: 3h

node:
  # Nodes added by a sign-in wait for: hsraft nodes approve (shared)
  approval: false
  # Lifetime of node keys; 0: no expiry. (shared)
  expiry: 0
  ephemeral:
    # Ephemeral nodes are deleted after this time offline; longer than 65s. (shared)
    inactivity_timeout: 30m

# Orders the client certificate for this name by ACME, once for all members. Without it, tls_cert_path or
# cluster.certificate_name this member serves plain HTTP.
tls_letsencrypt_hostname: hs.example.com
# Client certificate chain (PEM), read again when the file changes. Needs tls_key_path.
# tls_cert_path: /etc/hsraft/tls/fullchain.pem
# Private key of tls_cert_path, readable for the user hsraft.
# tls_key_path: /etc/hsraft/tls/privkey.pem

log:
  # error, warn, info, debug, trace, or a filter such as node::control=debug,info. RUST_LOG wins.
  level: info
  # Format of log lines.
  format: text

policy:
  # database: policy.path is not read.
  mode: file
  # The first policy of a cluster. An empty file is refused, or is no policy beside Headscale's database section.
  # Afterwards: hsraft policy set, or SIGHUP to apply the file.
  path: ""

dns:
  # Names for nodes, such as laptop.tailnet.example.net. (shared)
  magic_dns: true
  # Domain of the nodes' names; must not contain the host of server_url. (shared)
  base_domain: tailnet.example.net
  # Clients use only these resolvers. (shared)
  override_local_dns: true
  nameservers:
    # Resolvers: addresses, https:// URLs, or {address: 10.0.0.53, use_with_exit_node: true}, which clients from
    # 1.88 on also ask while they use an exit node. (shared)
    global: [1.1.1.1, 9.9.9.9]
    # Resolvers for single domains. (shared)
    split: {corp.example.com: [10.0.0.53]}
  # Search domains beside dns.base_domain. (shared)
  search_domains: []
  # Further records for clients: A, AAAA, and CNAME to a node or to another record. A name without a dot is also
  # served below dns.base_domain. (shared)
  extra_records: [{name: printer.tailnet.example.net, type: A, value: 100.64.0.9}]

# Admin socket for the command line on this machine.
unix_socket: /run/hsraft/hsraft.sock
# File mode of unix_socket.
unix_socket_permission: "0o770"

http:
  cors:
    # Origins whose web pages may call the API.
    allowed_origins: []

# oidc:
#   # OpenID Connect provider for sign-ins; without it nodes are added with hsraft nodes register.
#   issuer: https://idp.example.com
#   # Client id at the provider.
#   client_id: hsraft
#   # The same as a file; the path may name variables such as ${CREDENTIALS_DIRECTORY}.
#   client_secret_path: /etc/hsraft/oidc-secret
#   # Requested scopes. (shared)
#   scope: [openid, profile, email]
#   # Allowed domains of mail addresses; empty: all. (shared)
#   allowed_domains: [example.com]
#   # Groups, one of which is required; empty: none. (shared)
#   allowed_groups: []
#   # Allowed mail addresses; empty: all. (shared)
#   allowed_users: []

logtail:
  # Clients send their logs to Tailscale. (shared)
  enabled: false

taildrop:
  # Clients can send files to each other. (shared)
  enabled: true

# auto_update:
#   # Whether new clients update themselves; unset: their user decides. A client keeps the first value it receives.
#   # (shared)
#   enabled: true
#   # Clients below this version show that an update is available. (shared)
#   latest_version: 1.102.1
#   # Clients below this version show that the update is urgent. (shared)
#   secure_version: 1.98.2

# Clients use a random WireGuard port. (shared)
randomize_client_port: false

presence:
  # A node whose map stream ended stays online for this time. (shared)
  grace: 10s
  # The same for the nodes of a member that failed. (shared)
  member_loss_grace: 60s

cluster:
  # Name of this member: a DNS label, unique in the cluster.
  # name: hs1
  # Data folder.
  data_dir: /var/lib/hsraft
  # Port for other members (mutual TLS). Open it to members only.
  # peer_listen_addr: 0.0.0.0:7443
  # host:port that other members dial. Clients get the same address for the relay, STUN and the dial plan where
  # DNS points at the members.
  # peer_advertise_addr: 10.0.0.1:7443
  # Raft timing follows round trips and disks by itself. This sets a lower limit of the election timeout for the
  # whole cluster: 150 ms (auto, lan), 300 ms (cautious) or 1 s (wan).
  timing: auto
  # refuse: a new member whose disk takes more than 1 s to sync does not start (exit 16); warn: it logs a warning.
  timing_check: refuse
  # Removes a voter that does not respond for this time, if a learner can replace it; at least 1m; 0: never.
  # auto_remove_after: 24h
  # Log entries between snapshots; at least 100.
  snapshot_every: 10000
  # Folder for backups, the same at every member: hourly full backups, and the log every 10 s.
  # backup_dir: /backup/hsraft
  # Bucket for backups, instead of cluster.backup_dir.
  # backup_url: s3://backups/hsraft
  # backup_s3:
  #   # S3 endpoint.
  #   endpoint: https://s3.example.com
  #   # S3 region.
  #   region: eu-central-1
  # The key that unseals the cluster's secrets (runbook certificates).
  # sealing_key_path: /run/credentials/hsraft.service/sealing.key
  # Below so much free space (MiB) changes are refused.
  # disk_low_mib: 256
  # Space (MiB) that is reserved, to keep reading on a full disk.
  # disk_reserve_mib: 64
  # Allows drills to inject faults into this member (runbook drills).
  # drills: true
  # Times without drills: from/until.
  # drills_freeze: ["2026-12-20T00:00:00Z/2027-01-04T00:00:00Z"]
  # Rows that the audit log keeps; 100 to 1000000. (shared)
  # audit_rows: 10000
  # The client certificate for this name is kept in the cluster and set with: hsraft cert set --cert FILE --key
  # FILE
  # certificate_name: hs.example.com
  # URL of this member alone; the relay's host name is taken from it.
  # client_url: https://hs1.example.com
  # Addresses at which clients reach this member, for cluster.dial_plan and its relay.
  # client_addresses: [203.0.113.1, "2001:db8::1"]
  # Sends the members' addresses to clients, which then need no DNS. Members that are drained or do not respond
  # are left out. Only without a proxy, and with the same port everywhere. (shared)
  dial_plan: false
  # cert_dns:
  #   # DNS for tailscale cert: answer (the members are name servers of dns.base_domain) or update (RFC 2136;
  #   # runbook cert-dns). (shared)
  #   mode: answer
  #   # answer: DNS port (UDP and TCP).
  #   listen_addr: 0.0.0.0:53
  #   # answer: names of the name servers.
  #   name_servers: [hs1.example.com, hs2.example.com, hs3.example.com]
  #   # update: the DNS server, port 53 unless given.
  #   update_server: ns1.example.com:53
  #   # update: the zone of dns.base_domain.
  #   update_zone: ts.example.com
  #   # update: name of the TSIG key (tsig-keygen -a hmac-sha256 NAME).
  #   tsig_key_name: hsraft
  #   # The same as a file.
  #   tsig_secret_path: /etc/hsraft/tsig
  # A port of its own for the relay; without it DERP is served on listen_addr.
  # derp_listen_addr: 0.0.0.0:8443
  # Host name of the relay, as in its certificate.
  # derp_host_name: hs1.example.com
  # Port of the relay in the DERP map.
  # derp_port: 8443
  # STUN port in the DERP map.
  # derp_stun_port: 3478
  # Certificate chain of the relay (PEM).
  # derp_tls_cert_path: /etc/hsraft/derp-cert.pem
  # Private key of the relay's certificate.
  # derp_tls_key_path: /etc/hsraft/derp-key.pem
