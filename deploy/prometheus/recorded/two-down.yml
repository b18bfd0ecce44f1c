# The leader and a follower lose power, and come back.
# Recorded by chaos-tests/network/scenarios/monitoring.py; record it again instead of editing it.
rule_files: [../backup-and-integrity.yml, ../cluster.yml, ../clients.yml, ../nodes.yml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: 2x3 stale _x40 1x2 2x3 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: 1x3 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/status",status="200"}', values: 7 10x2 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/apikey",status="200"}', values: 1x3 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/policy/check",status="200"}', values: 1x3 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/transfer-leader",status="200"}', values: _ 1x2 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/node/{id}/tags",status="200"}', values: 1x3 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/preauthkey",status="200"}', values: 3x3 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/user",status="200"}', values: 1x3 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="PUT",path="/api/v1/policy",status="200"}', values: 1x3 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: _x3 1 stale _x38 1x2 2x4 3 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/status",status="200"}', values: 2 5x2 stale _x47 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: _x2 1x2 2 3x1 4 5x1 6 7x1 8 9x1 10 11x1 12 13x4 14 15x1 16 17x1 18 19x1 20 21x1 22x3 23x7 24x1 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: _x5 1x5 2x5 3x11 4x5 5x11 6x4 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/status",status="200"}', values: 1 4x50 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c1",id="1",ip_addresses="100.64.0.1,fd7a:115c:a1e0::1",job="hsraft-nodes",name="c1",os="linux",tags="tag:prod",user="tagged-devices",version="1.102.5"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c2",id="2",ip_addresses="100.64.0.2,fd7a:115c:a1e0::2",job="hsraft-nodes",name="c2",os="linux",user="alice",version="1.102.5"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c3",id="3",ip_addresses="100.64.0.3,fd7a:115c:a1e0::3",job="hsraft-nodes",name="c3",os="linux",user="alice",version="1.102.5"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="1",job="hsraft-nodes",name="c1"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="2",job="hsraft-nodes",name="c2"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="3",job="hsraft-nodes",name="c3"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'hsraft_backup_failing{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_backup_failing{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_backup_failing{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 12 22 5 15 stale _x37 359 370 380 390 400 410 420 430 440 450 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 14 24 6 16 stale _x37 361 371 381 391 401 411 421 431 441 450 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 12 22 5 15 25 -1 0 10 20 30 40 50 60 70 80 90 100 110 120 130 140 150 160 169 179 189 199 209 219 229 239 249 259 269 279 289 299 309 320 330 340 350 360 370 380 390 400 410 420 430 440 450 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 2x1 5x1 stale _x37 9x4 10x4 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 3x1 6x1 stale _x37 1x8 0 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 2x1 5x2 -1 0x16 9x18 0x9 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_changes_halted{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_changes_halted{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_changes_halted{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 7775876 7775866 7775856 7775846 stale _x37 7775452 7775442 7775432 7775422 7775412 7775402 7775392 7775382 7775372 7775362 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 7775873 7775863 7775853 7775843 stale _x37 7775452 7775442 7775432 7775422 7775412 7775402 7775392 7775382 7775372 7775362 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 7775871 7775861 7775851 7775841 7775831 7775821 7775811 7775801 7775791 7775781 7775771 7775761 7775751 7775741 7775731 7775721 7775711 7775701 7775691 7775681 7775671 7775661 7775651 7775641 7775631 7775621 7775611 7775601 7775591 7775581 7775571 7775561 7775551 7775541 7775531 7775521 7775511 7775501 7775491 7775481 7775471 7775461 7775451 7775441 7775431 7775421 7775411 7775401 7775391 7775381 7775371 7775361 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",reason="address"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",reason="all"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",reason="address"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",reason="all"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",reason="address"}', values: 0x51 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",reason="all"}', values: 0x51 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x4 1 2 3 5 6 7 8 10 11 12 14 15 16 18 19 21 22 23 25 26 27 29 30 31 32 33 35 36 37 38 39 41 42x1 43 44 45 46x9 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: -4 -1 -10 -4 stale _x37 -446 -2 -4 -3 -1 -2 0 -5 -2 0 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0 -12 -2 -3 stale _x37 0 -2 -4 -3 0 -3 -1 -8x1 -5 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: -2 -12 -14 -1x1 0x37 -3 0 -3 -1 -3 -2 -11 0 -2 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 1x3 stale _x37 1x9 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1x3 stale _x37 1x9 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 1x3 0x37 1x9 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 1x3 stale _x37 0 1x8 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1x3 stale _x37 1x9 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 1x3 -1x37 1x9 }
      - { series: 'hsraft_disk_short{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_disk_short{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_disk_short{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_members_silent{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_members_silent{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_members_silent{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_node_metrics_current{job="hsraft-nodes"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'hsraft_quarantined{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_quarantined{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_quarantined{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0 1x2 stale _x37 0x9 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1 0x2 stale _x37 0x9 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x41 1x9 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x41 61 0x8 }
      - { series: 'hsraft_raft_leader{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 10 1x2 stale _x37 20x9 }
      - { series: 'hsraft_raft_leader{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 10 1x2 stale _x37 20x9 }
      - { series: 'hsraft_raft_leader{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 10 1x2 0x37 20x9 }
      - { series: 'hsraft_raft_learners{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_learners{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_learners{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x4 1 2 4 5 6 8 10 12 14 16 18 20 22 24 26 28 30 32 34 36 38 40 42 44 46 48 50 52 54 56 58 60 62 64 66 68 70 71x9 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_raft_term{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 3 4x2 stale _x37 5x9 }
      - { series: 'hsraft_raft_term{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 3 4x2 stale _x37 5x9 }
      - { series: 'hsraft_raft_term{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 3 4x40 5x9 }
      - { series: 'hsraft_raft_voters{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 3x3 stale _x37 3x9 }
      - { series: 'hsraft_raft_voters{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 3x3 stale _x37 3x9 }
      - { series: 'hsraft_raft_voters{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 3x51 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x4 2x36 0x9 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="addresses"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="atlas"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="elapse"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="member loss"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="news"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="orders"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="relay address"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="relay probes"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="restart"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="text records"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="webhooks"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="addresses"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="atlas"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="elapse"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="member loss"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="news"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="orders"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="relay address"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="relay probes"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="restart"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="text records"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="webhooks"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="addresses"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="atlas"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="elapse"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="member loss"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="news"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="orders"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="relay address"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="relay probes"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="restart"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="text records"}', values: 0x51 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="webhooks"}', values: 0x51 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x3 stale _x37 0x9 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x51 }
      - { series: 'tailscale_up{env="prod",hostname="c1",job="hsraft-nodes",user="tagged-devices"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'tailscale_up{hostname="c2",job="hsraft-nodes",user="alice"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'tailscale_up{hostname="c3",job="hsraft-nodes",user="alice"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 1x3 0x37 1x9 }
      - { series: 'up{instance="10.77.128.1:9090",job="hsraft-nodes"}', values: 1 _ 1 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 1 _x2 1 _x2 1 _ }
      - { series: 'up{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1x3 0x37 1x9 }
      - { series: 'up{instance="10.77.128.2:9090",job="hsraft-nodes"}', values: 1 _x2 1 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 1x51 }
      - { series: 'up{instance="10.77.128.3:9090",job="hsraft-nodes"}', values: 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
    promql_expr_test:
      # healthy
      - eval_time: 30s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # two members down: pending
      - eval_time: 63s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertname="HsraftNoQuorum"})
        exp_samples:
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
      # two members down
      - eval_time: 403s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HsraftMemberDown", member="hs1"}', value: 1 }
          - { labels: '{alertname="HsraftMemberDown", member="hs2"}', value: 1 }
          - { labels: '{alertname="HsraftNoLeader"}', value: 1 }
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
      # recovered
      - eval_time: 512s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # no other alert fired at any time
      - eval_time: 512s
        expr: group by (alertname, member, hostname, name) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        exp_samples:
          - { labels: '{alertname="HsraftMemberDown", member="hs1"}', value: 1 }
          - { labels: '{alertname="HsraftMemberDown", member="hs2"}', value: 1 }
          - { labels: '{alertname="HsraftNoLeader"}', value: 1 }
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
