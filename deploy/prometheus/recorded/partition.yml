# All members run, none reaches another, and the network heals.
# Recorded by chaos-tests/network/scenarios/monitoring.py; record it again instead of editing it.
rule_files: [../backup-and-integrity.yml, ../cluster.yml, ../clients.yml, ../nodes.yml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: 1x2 2x5 3x3 4x4 5x3 6x4 7x8 8x3 9x1 10x3 11x4 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: 1x21 2x17 3x5 4x4 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/status",status="200"}', values: 7 11x49 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/apikey",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/policy/check",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/transfer-leader",status="200"}', values: _ 1x49 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/node/{id}/tags",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/preauthkey",status="200"}', values: 3x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/user",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",method="PUT",path="/api/v1/policy",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: _ 1x5 2x4 3x3 4x4 5x3 6x4 7 8x1 9 10x4 11x5 12x3 13x1 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: _x16 1x17 2x16 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/status",status="200"}', values: 2 6x49 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: 1x3 2x1 3x3 4x4 5x3 6x4 7x3 8x8 9x5 10x4 11x2 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: _x4 1x5 2x17 3x22 }
      - { series: 'headscale_api_requests_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/status",status="200"}', values: 1 4x49 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c1",id="1",ip_addresses="100.64.0.1,fd7a:115c:a1e0::1",job="hsraft-nodes",name="c1",os="linux",tags="tag:prod",user="tagged-devices",version="1.102.5"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c2",id="2",ip_addresses="100.64.0.2,fd7a:115c:a1e0::2",job="hsraft-nodes",name="c2",os="linux",user="alice",version="1.102.5"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c3",id="3",ip_addresses="100.64.0.3,fd7a:115c:a1e0::3",job="hsraft-nodes",name="c3",os="linux",user="alice",version="1.102.5"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'headscale_nodes_online{id="1",job="hsraft-nodes",name="c1"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'headscale_nodes_online{id="2",job="hsraft-nodes",name="c2"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'headscale_nodes_online{id="3",job="hsraft-nodes",name="c3"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'hsraft_backup_failing{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_backup_failing{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_backup_failing{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 17 2 12 22 32 42 52 62 72 82 92 102 112 122 132 142 152 162 172 182 192 202 212 222 232 242 252 263 273 282 292 302 312 322 332 342 352 362 372 382 392 364 374 384 394 404 414 424 434 444 454 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 19 3 13 23 33 69 79 89 99 109 119 129 139 149 159 169 179 189 199 209 219 229 239 249 259 269 279 289 299 309 319 329 339 349 359 369 379 389 399 409 419 365 375 385 395 405 415 425 435 445 455 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 18 2 12 22 32 4 14 24 34 44 53 63 73 83 93 103 113 123 133 143 153 163 173 183 193 203 213 223 234 244 254 264 274 284 294 304 314 324 334 344 354 364 374 384 393 403 413 423 433 443 453 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 7 2x27 1x2 2x8 3 7 8x7 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 9 3x2 13 49 9x20 8x8 9x4 5 9x8 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 8 2x2 12 4x4 3x21 4x9 8x1 7x6 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_changes_halted{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_changes_halted{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_changes_halted{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 7775273 7775263 7775253 7775243 7775233 7775223 7775213 7775203 7775193 7775183 7775173 7775163 7775153 7775143 7775133 7775123 7775113 7775103 7775093 7775083 7775073 7775063 7775053 7775043 7775033 7775023 7775013 7775003 7774993 7774983 7774973 7774963 7774953 7774943 7774933 7774923 7774913 7774903 7774893 7774883 7774873 7774863 7774853 7774843 7774833 7774823 7774813 7774803 7774793 7774783 7774773 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 7775279 7775269 7775259 7775239x1 7775229 7775219 7775209 7775199 7775189 7775179 7775169 7775159 7775149 7775139 7775129 7775119 7775099x1 7775089 7775079 7775069 7775049x1 7775039 7775029 7775019 7775009 7774999 7774989 7774979 7774969 7774959 7774949 7774939 7774929 7774919 7774909 7774899 7774889 7774879 7774869 7774859 7774849 7774839 7774829 7774819 7774809 7774799 7774789 7774779 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 7775275 7775265 7775255 7775245 7775235 7775225 7775215 7775205 7775195 7775185 7775175 7775165 7775155 7775145 7775135 7775125 7775115 7775105 7775095 7775085 7775075 7775065 7775055 7775045 7775035 7775024 7775014 7775004 7774994 7774984 7774974 7774964 7774954 7774944 7774934 7774924 7774914 7774904 7774894 7774884 7774874 7774864 7774854 7774844 7774834 7774824 7774814 7774804 7774794 7774784 7774774 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",reason="address"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",reason="all"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",reason="address"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",reason="all"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",reason="address"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",reason="all"}', values: 0x50 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x4 1 2x1 3 4x1 6 7 8 10 11 12 14x3 15x5 16 17 18x1 19x3 20x2 21 22x1 23x9 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x4 1x1 2x1 3 4 5 6 8 9 10 12 13 15 16 17 19 20 21 22 24 25 26 27 28 29 31 32x1 33 34 35 36 37 38x1 39x9 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x4 1x2 2x2 4 5 6 8 9 10 12 13 15 16 17 19 20 21 22 23 24 25 26 28 29x1 31 32 33 34 35 36x1 37 38x9 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: -8 -3 -2 -4 -8 0x36 -2 0 -1 0 -5 -2x1 -3 -2 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0 -1 -4x2 0x35 -1 -4 -2 -8 -2 -3 -1 0x1 -4 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: -7 -1 -2 -1 -5 0x35 -8 -6 -8 -1 -7 -3x1 -1x1 -10 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 1x3 0x36 1x9 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1x3 0x36 1x9 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 1x3 0x36 1x9 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 1x3 -1x36 1x9 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1x3 -1x36 1x9 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 1x3 -1x36 1x9 }
      - { series: 'hsraft_disk_short{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_disk_short{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_disk_short{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_members_silent{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_members_silent{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_members_silent{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_node_metrics_current{job="hsraft-nodes"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'hsraft_quarantined{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_quarantined{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_quarantined{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0 1x2 0x46 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1 0x39 1x9 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_leader{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 10 1x2 0x36 10x9 }
      - { series: 'hsraft_raft_leader{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 10 1x2 0x36 10x9 }
      - { series: 'hsraft_raft_leader{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 10 1x2 0x36 10x9 }
      - { series: 'hsraft_raft_learners{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_raft_learners{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_raft_learners{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x4 46 106 165 225 284 345 406 468 529 591 652 714 775 844 924 1004 1074 1146 1225 1304 1383 1463 1528 1591 1648 1709 1774 1833 1893 1953 2018 2077 2137 2196 2257 2316 2358x9 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x5 1 2 3 4 5 7 9 11 12 14 16 18 19 21 23 25 27 29 31 33 35 37 39 40 41 43 45 46 47 49 51 53 55x1 57 58x9 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x5 1 2 3 4 5 7 9 11 13 14 16 18 20 22 24 26 28 30 32 33 35 37 39 41 43 45 47 49 50 52 54 56 58 60 62 64x9 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_term{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 3 4x39 5x9 }
      - { series: 'hsraft_raft_term{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 3 4x39 5x9 }
      - { series: 'hsraft_raft_term{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 3 4x39 5x9 }
      - { series: 'hsraft_raft_voters{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 3x50 }
      - { series: 'hsraft_raft_voters{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 3x50 }
      - { series: 'hsraft_raft_voters{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 3x50 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x4 2x35 0x9 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x4 2x35 0x9 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x4 2x35 0x9 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="addresses"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="atlas"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="elapse"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="member loss"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="news"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="orders"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="relay address"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="relay probes"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="restart"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="text records"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.1:9090",job="hsraft",member="hs1",task="webhooks"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="addresses"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="atlas"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="elapse"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="member loss"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="news"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="orders"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="relay address"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="relay probes"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="restart"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="text records"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.2:9090",job="hsraft",member="hs2",task="webhooks"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="addresses"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="atlas"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="elapse"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="member loss"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="news"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="orders"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="relay address"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="relay probes"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="restart"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="text records"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.128.3:9090",job="hsraft",member="hs3",task="webhooks"}', values: 0x50 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'tailscale_up{env="prod",hostname="c1",job="hsraft-nodes",user="tagged-devices"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'tailscale_up{hostname="c2",job="hsraft-nodes",user="alice"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'tailscale_up{hostname="c3",job="hsraft-nodes",user="alice"}', values: 1 _ 1 stale _x38 1 _x2 1 _x2 1 _x2 }
      - { series: 'up{instance="10.77.128.1:9090",job="hsraft",member="hs1"}', values: 1x50 }
      - { series: 'up{instance="10.77.128.1:9090",job="hsraft-nodes"}', values: 1 _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.128.2:9090",job="hsraft",member="hs2"}', values: 1x50 }
      - { series: 'up{instance="10.77.128.2:9090",job="hsraft-nodes"}', values: 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 }
      - { series: 'up{instance="10.77.128.3:9090",job="hsraft",member="hs3"}', values: 1x50 }
      - { series: 'up{instance="10.77.128.3:9090",job="hsraft-nodes"}', values: 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 }
    promql_expr_test:
      # healthy
      - eval_time: 31s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # full partition: pending
      - eval_time: 61s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertname="HsraftNoQuorum"})
        exp_samples:
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
      # full partition
      - eval_time: 401s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HsraftNoLeader"}', value: 1 }
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
      # recovered
      - eval_time: 502s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # no other alert fired at any time
      - eval_time: 501s
        expr: group by (alertname, member, hostname, name) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        exp_samples:
          - { labels: '{alertname="HsraftNoLeader"}', value: 1 }
          - { labels: '{alertname="HsraftNoQuorum"}', value: 1 }
