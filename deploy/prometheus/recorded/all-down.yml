# All members lose power while Prometheus restarts, and come back.
# Recorded by chaos-tests/network/scenarios/monitoring.py; record it again instead of editing it.
rule_files: [../backup-and-integrity.yml, ../cluster.yml, ../clients.yml, ../nodes.yml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: 2x1 3x1 _x29 stale _x11 1x2 2x4 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: 1x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/status",status="200"}', values: 10x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/apikey",status="200"}', values: 1x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/policy/check",status="200"}', values: 1x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/transfer-leader",status="200"}', values: 1x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/node/{id}/tags",status="200"}', values: 1x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/preauthkey",status="200"}', values: 3x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/user",status="200"}', values: 1x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",method="PUT",path="/api/v1/policy",status="200"}', values: 1x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: 1x3 _x29 stale _x10 1x2 2x3 3x1 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: _x3 1 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/status",status="200"}', values: 5x3 _x29 stale _x19 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: _ 1x2 _x29 stale _x16 1x2 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: _x47 1x5 }
      - { series: 'headscale_api_requests_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/status",status="200"}', values: 4x3 _x29 stale _x19 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c1",id="1",ip_addresses="100.64.0.1,fd7a:115c:a1e0::1",job="hsraft-nodes",name="c1",os="linux",tags="tag:prod",user="tagged-devices",version="1.102.5"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c2",id="2",ip_addresses="100.64.0.2,fd7a:115c:a1e0::2",job="hsraft-nodes",name="c2",os="linux",user="alice",version="1.102.5"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c3",id="3",ip_addresses="100.64.0.3,fd7a:115c:a1e0::3",job="hsraft-nodes",name="c3",os="linux",user="alice",version="1.102.5"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'headscale_nodes_online{id="1",job="hsraft-nodes",name="c1"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'headscale_nodes_online{id="2",job="hsraft-nodes",name="c2"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'headscale_nodes_online{id="3",job="hsraft-nodes",name="c3"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'hsraft_backup_failing{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_backup_failing{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_backup_failing{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 39 7 18 27 _x29 stale _x10 479 489 499 509 519 529 539 549 560 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 37 5 15 25 _x29 stale _x10 476 486 496 506 516 526 536 546 556 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 40 8 18 28 _x29 stale _x10 479 489 499 509 519 529 539 549 559 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 9 7 8 7 _x29 stale _x10 4x8 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 6 5 4 5 _x29 stale _x10 1x8 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 9 8 7x1 _x29 stale _x10 4x8 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_changes_halted{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_changes_halted{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_changes_halted{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 7775828 7775818 7775808 7775798 _x29 stale _x10 7775385 7775375 7775365 7775355 7775345 7775335 7775325 7775315 7775305 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 7775831 7775820 7775810 7775800 _x29 stale _x10 7775385 7775375 7775365 7775355 7775345 7775335 7775325 7775315 7775305 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 7775824 7775814 7775804 7775794 _x29 stale _x10 7775385 7775375 7775365 7775355 7775345 7775335 7775325 7775315 7775305 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",reason="address"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",reason="all"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",reason="address"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",reason="all"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",reason="address"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",reason="all"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: -2 -40 -24 -5 _x29 stale _x10 0x1 -3 0 -1 -2x1 0 -1 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: -5 -9 -4 0 _x29 stale _x10 -2x1 -1 -2 -3 0 -2 -3x1 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: -7 -27 -5 -2 _x29 stale _x10 -3x1 0 -2x1 -1x1 -2 -1 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'hsraft_disk_short{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_disk_short{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_disk_short{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_members_silent{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_members_silent{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_members_silent{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_node_metrics_current{job="hsraft-nodes"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'hsraft_quarantined{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_quarantined{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_quarantined{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 1x8 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_leader{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x3 _x29 stale _x10 10x8 }
      - { series: 'hsraft_raft_leader{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 1x3 _x29 stale _x10 10x8 }
      - { series: 'hsraft_raft_leader{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x3 _x29 stale _x10 10x8 }
      - { series: 'hsraft_raft_learners{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_learners{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_learners{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_term{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 4x3 _x29 stale _x10 5x8 }
      - { series: 'hsraft_raft_term{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 4x3 _x29 stale _x10 5x8 }
      - { series: 'hsraft_raft_term{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 4x3 _x29 stale _x10 5x8 }
      - { series: 'hsraft_raft_voters{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 3x3 _x29 stale _x10 3x8 }
      - { series: 'hsraft_raft_voters{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 3x3 _x29 stale _x10 3x8 }
      - { series: 'hsraft_raft_voters{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 3x3 _x29 stale _x10 3x8 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="addresses"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="atlas"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="elapse"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="member loss"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="news"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="orders"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="relay address"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="relay probes"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="restart"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="text records"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="webhooks"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="addresses"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="atlas"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="elapse"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="member loss"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="news"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="orders"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="relay address"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="relay probes"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="restart"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="text records"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="webhooks"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="addresses"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="atlas"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="elapse"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="member loss"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="news"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="orders"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="relay address"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="relay probes"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="restart"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="text records"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="webhooks"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 _x29 stale _x10 0x8 }
      - { series: 'tailscale_up{env="prod",hostname="c1",job="hsraft-nodes",user="tagged-devices"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'tailscale_up{hostname="c2",job="hsraft-nodes",user="alice"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'tailscale_up{hostname="c3",job="hsraft-nodes",user="alice"}', values: _ 1 _x2 1 _x29 stale _x10 1 _x2 1 _x2 1 _ }
      - { series: 'up{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'up{instance="10.77.124.1:9090",job="hsraft-nodes"}', values: 1x1 _x2 1 _x29 stale _x11 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'up{instance="10.77.124.2:9090",job="hsraft-nodes"}', values: 1 _x2 1 _x29 stale _x11 1 _x2 1 _x2 1 _ }
      - { series: 'up{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x3 _x29 stale _x10 1x8 }
      - { series: 'up{instance="10.77.124.3:9090",job="hsraft-nodes"}', values: 1x1 _x29 stale _x14 1 _x2 1 _x2 1 }
    promql_expr_test:
      # healthy
      - eval_time: 31s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # all down, Prometheus restarted
      - eval_time: 230s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
          - { labels: '{alertname="HsraftTargetsMissing"}', value: 1 }
      # its old samples have expired
      - eval_time: 420s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
          - { labels: '{alertname="HsraftTargetsMissing"}', value: 1 }
      # recovered
      - eval_time: 524s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # no other alert fired at any time
      - eval_time: 524s
        expr: group by (alertname, member, hostname, name) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        exp_samples:
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
          - { labels: '{alertname="HsraftTargetsMissing"}', value: 1 }
