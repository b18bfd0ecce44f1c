# Prometheus configuration that discovers members and nodes. See docs/cluster/monitoring.md.
# Create the API key with "hsraft apikeys create --read-only" and save it as /etc/prometheus/hsraft.key.
# On every member, metrics_listen_addr must be an address that Prometheus can reach; hsraft init writes 127.0.0.1:9090.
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
  # Per-node series. All members are scraped, but only a leader with a quorum returns them.
  - job_name: hsraft-nodes
    metrics_path: /metrics/nodes
    params: { only: [leader] }
    scrape_interval: 30s
    http_sd_configs: *members
    metric_relabel_configs:
      # Keeps the series unchanged across leader changes.
      - { regex: instance, action: labeldrop }
  # Optional: node_exporter on nodes with tag:server. The Prometheus host must be a node of the tailnet.
  - job_name: tailnet
    http_sd_configs:
      - url: https://hs.example.com/api/v1/cluster/prometheus/nodes?port=9100
        authorization: { type: Bearer, credentials_file: /etc/prometheus/hsraft.key }
    relabel_configs:
      - { source_labels: [__meta_hsraft_node_tags], regex: '.*,tag:server,.*', action: keep }
      - { source_labels: [__meta_hsraft_node_name], target_label: hostname }
      - { source_labels: [__meta_hsraft_node_user], target_label: user }
