# Rules for Prometheus about the nodes, from the job hsraft-nodes. Runbook: deploy/runbooks/monitoring.md
groups:
  - name: hsraft-nodes
    rules:
      # Between two leaders a scrape or two are missing. The last values bridge that, so that alerts neither end nor start over.
      - record: hsraft:node_up
        expr: max by (hostname, user, env) (tailscale_up and on () hsraft_node_metrics_current == 1 or last_over_time(tailscale_up[2m]) unless on () hsraft_node_metrics_current)
      - alert: HsraftNodeDown
        expr: hsraft:node_up{env!~"prod|production"} == 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "node {{ $labels.hostname }} is offline", runbook: "monitoring.md#nodes-are-offline" }
      - alert: HsraftProductionNodeDown
        expr: hsraft:node_up{env=~"prod|production"} == 0
        for: 2m
        labels: { severity: page }
        annotations: { summary: "production node {{ $labels.hostname }} is offline", runbook: "monitoring.md#nodes-are-offline" }
      - alert: HsraftManyNodesOffline
        expr: count(hsraft:node_up == 0) / count(hsraft:node_up) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $value | humanizePercentage }} of the nodes are offline", runbook: "monitoring.md#nodes-are-offline" }
      - alert: HsraftNodeKeyExpires
        expr: max by (id, name) (last_over_time(headscale_nodes_expiry_timestamp[2m])) - time() > 0 < 7 * 86400
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "the key of node {{ $labels.name }} expires within seven days", runbook: "monitoring.md#a-nodes-key-expires" }
      # Without a quorum nobody knows which nodes are online; HsraftNoQuorum says so.
      - alert: HsraftNodeMetricsMissing
        expr: max(hsraft_raft_leader) > 0 unless on () hsraft_node_metrics_current == 1
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "Prometheus gets no current node metrics, so no alert about a node can fire", runbook: "monitoring.md#targets-are-missing" }
