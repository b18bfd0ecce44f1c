# Prometheus rules for nodes, based on the job hsraft-nodes. Runbook links are relative to docs/.
groups:
  - name: hsraft-nodes
    rules:
      # A leader change can cost a scrape or two. The last values fill the gap, so that alerts neither resolve nor restart.
      - record: hsraft:node_up
        expr: max by (hostname, user, env) (tailscale_up and on () hsraft_node_metrics_current == 1 or last_over_time(tailscale_up[2m]) unless on () hsraft_node_metrics_current)
      - alert: HsraftNodeDown
        expr: hsraft:node_up{env!~"prod|production"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.hostname }} is offline"
          runbook: "incidents/alerts.md#hsraftnodedown"
      - alert: HsraftProductionNodeDown
        expr: hsraft:node_up{env=~"prod|production"} == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Production node {{ $labels.hostname }} is offline"
          runbook: "incidents/alerts.md#hsraftproductionnodedown"
      - alert: HsraftManyNodesOffline
        expr: count(hsraft:node_up == 0) / count(hsraft:node_up) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the nodes are offline"
          runbook: "incidents/alerts.md#hsraftmanynodesoffline"
      - alert: HsraftNodeKeyExpires
        expr: max by (id, name) (last_over_time(headscale_nodes_expiry_timestamp[2m])) - time() > 0 < 7 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The key of node {{ $labels.name }} expires within 7 days"
          runbook: "incidents/alerts.md#hsraftnodekeyexpires"
      # Without a quorum there are no node metrics; HsraftNoQuorum covers that case, with the same limit on old samples.
      - alert: HsraftNodeMetricsMissing
        expr: max(hsraft_raft_leader and time() - timestamp(hsraft_raft_leader) < 75) > 0 unless on () hsraft_node_metrics_current == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus has no current node metrics, so node alerts cannot fire"
          runbook: "incidents/alerts.md#hsraftnodemetricsmissing"
