# A Prometheus that finds members and nodes by itself. Runbook: deploy/runbooks/monitoring.md
# The key: hsraft apikeys create --read-only, into /etc/prometheus/hsraft.key
# On every member, metrics_listen_addr must be an address that Prometheus reaches; hsraft init writes 127.0.0.1:9090.
global:
  evaluation_interval: 15s
rule_files:
  - backup-and-integrity.yml
  - cluster.yml
  - clients.yml
  - nodes.yml
scrape_configs:
  - job_name: hsraft
    scrape_interval: 10s
    scrape_timeout: 5s
    http_sd_configs: &members
      - url: https://hs.example.com/api/v1/cluster/prometheus/members?port=9090
        authorization: { type: Bearer, credentials_file: /etc/prometheus/hsraft.key }
        refresh_interval: 15s
    relabel_configs:
      - { source_labels: [__meta_hsraft_member_name], target_label: member }
  # A few series for each node. All members are asked, and only a leader with a quorum sends them.
  - job_name: hsraft-nodes
    metrics_path: /metrics/nodes
    params: { only: [leader] }
    scrape_interval: 30s
    http_sd_configs: *members
    metric_relabel_configs:
      # The series stay the same when another member leads.
      - { regex: instance, action: labeldrop }
  # node_exporter on the machines of the tailnet; Prometheus must be one of them.
  - job_name: tailnet
    http_sd_configs:
      - url: https://hs.example.com/api/v1/cluster/prometheus/nodes?port=9100
        authorization: { type: Bearer, credentials_file: /etc/prometheus/hsraft.key }
    relabel_configs:
      - { source_labels: [__meta_hsraft_node_tags], regex: '.*,tag:server,.*', action: keep }
      - { source_labels: [__meta_hsraft_node_name], target_label: hostname }
      - { source_labels: [__meta_hsraft_node_user], target_label: user }
