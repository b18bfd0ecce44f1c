# The leader is cut from the other members, and the network heals.
# Recorded by chaos-tests/network/scenarios/monitoring.py; record it again instead of editing it.
rule_files: [../backup-and-integrity.yml, ../cluster.yml, ../clients.yml, ../nodes.yml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: 1x1 2x3 3x4 4x3 5x4 6x3 7x4 8x3 9x4 10x3 11x4 12x3 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: 1x10 2x17 3x17 4x3 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="GET",path="/api/v1/cluster/status",status="200"}', values: 7 10x49 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/apikey",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/policy/check",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/cluster/transfer-leader",status="200"}', values: _ 1x49 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/node/{id}/tags",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/preauthkey",status="200"}', values: 3x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="POST",path="/api/v1/user",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",method="PUT",path="/api/v1/policy",status="200"}', values: 1x50 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: _ 1x3 2x4 3x3 4x4 5x3 6x4 7x3 8x4 9x3 10x4 11x3 12 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: _x5 1x17 2x17 3x9 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",method="GET",path="/api/v1/cluster/status",status="200"}', values: 2 5x49 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/members",status="200"}', values: _x3 1x4 2x3 3x4 4x3 5x4 6x3 7x4 8x3 9x4 10x3 11x2 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/prometheus/nodes",status="200"}', values: _x17 1x17 2x15 }
      - { series: 'headscale_api_requests_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",method="GET",path="/api/v1/cluster/status",status="200"}', values: 1 4x49 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c1",id="1",ip_addresses="100.64.0.1,fd7a:115c:a1e0::1",job="hsraft-nodes",name="c1",os="linux",tags="tag:prod",user="tagged-devices",version="1.102.5"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c2",id="2",ip_addresses="100.64.0.2,fd7a:115c:a1e0::2",job="hsraft-nodes",name="c2",os="linux",user="alice",version="1.102.5"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c3",id="3",ip_addresses="100.64.0.3,fd7a:115c:a1e0::3",job="hsraft-nodes",name="c3",os="linux",user="alice",version="1.102.5"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="1",job="hsraft-nodes",name="c1"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="2",job="hsraft-nodes",name="c2"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="3",job="hsraft-nodes",name="c3"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'hsraft_backup_failing{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_backup_failing{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_backup_failing{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 8 18 9 19 29 39 49 59 69 79 89 99 109 119 129 139 148 158 168 178 188 199 208 218 228 238 248 258 268 278 288 298 308 318 328 338 348 358 368 378 389 399 409 419 429 439 449 459 469 478 488 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 3 12 2 12 23 52 62 72 82 92 102 112 122 132 142 153 162 172 182 192 202 212 222 232 242 252 262 272 282 292 302 312 322 332 342 351 362 372 382 392 402 412 403 413 423 433 443 453 463 473 483 }
      - { series: 'hsraft_backup_full_age_seconds{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 7 17 7 17 27 57 67 77 87 97 106 116 126 136 146 156 166 176 186 196 206 216 226 236 246 256 266 276 286 296 306 316 326 336 346 356 366 377 387 397 407 398 408 417 427 437 447 457 467 477 487 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 8x1 9x13 8x4 9 8x26 7x1 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 3 2x13 3 2x18 1x2 2x12 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 7x9 6x30 7x1 6x7 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_changes_halted{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_changes_halted{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_changes_halted{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 7775283 7775273 7775263 7775253 7775243 7775233 7775223 7775213 7775203 7775193 7775183 7775173 7775163 7775153 7775143 7775133 7775123 7775113 7775103 7775093 7775083 7775073 7775063 7775053 7775043 7775033 7775023 7775013 7775003 7774993 7774983 7774973 7774963 7774953 7774943 7774933 7774923 7774913 7774903 7774893 7774883 7774873 7774863 7774853 7774843 7774833 7774823 7774813 7774803 7774793 7774783 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 7775282 7775272 7775262 7775252 7775242 7775232 7775222 7775212 7775202 7775192 7775182 7775172 7775162 7775152 7775142 7775132 7775122 7775112 7775102 7775092 7775082 7775072 7775062 7775052 7775042 7775032 7775022 7775012 7775002 7774992 7774982 7774972 7774962 7774952 7774942 7774932 7774922 7774912 7774902 7774892 7774882 7774872 7774862 7774852 7774842 7774832 7774822 7774812 7774802 7774792 7774782 }
      - { series: 'hsraft_client_certificate_seconds_left{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 7775281 7775271 7775261 7775251 7775241 7775231 7775221 7775211 7775201 7775191 7775181 7775171 7775161 7775151 7775141 7775131 7775121 7775111 7775101 7775091 7775081 7775071 7775061 7775051 7775041 7775031 7775021 7775011 7775001 7774991 7774981 7774971 7774961 7774951 7774941 7774931 7774921 7774911 7774901 7774891 7774881 7774871 7774861 7774851 7774841 7774831 7774821 7774811 7774801 7774791 7774781 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",reason="address"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",reason="all"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",reason="address"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",reason="all"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",reason="address"}', values: 0x50 }
      - { series: 'hsraft_client_connections_refused_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",reason="all"}', values: 0x50 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_clients_sent_away_total{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: -1 -3 -4 -2 0x36 -2 -3 0x1 -2 0 -2 -7 -2 -3 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0 -1 -2x2 0x36 -12 -5 -6 -5 -3 -1 -2 -5 -4 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: -2x1 -3 -1 -3 0x35 -1 0 -9 0 -8 0 -3 -5 -3 -4 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 1x3 0x36 1x9 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 1x50 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 1x50 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 1x3 -1x36 1x9 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 1x4 0x36 1x8 }
      - { series: 'hsraft_cluster_failures_tolerated{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 1x3 0x36 1x9 }
      - { series: 'hsraft_disk_short{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_disk_short{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_disk_short{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_members_silent{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x40 1x2 0x6 }
      - { series: 'hsraft_members_silent{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x4 1x39 0x5 }
      - { series: 'hsraft_members_silent{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x4 1x38 0x6 }
      - { series: 'hsraft_node_metrics_current{job="hsraft-nodes"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'hsraft_quarantined{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_quarantined{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_quarantined{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0 1x2 0x46 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 1 0x3 1x45 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x4 61 63x35 0x8 }
      - { series: 'hsraft_raft_lag_max{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_leader{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 10 1x2 0x36 10x9 }
      - { series: 'hsraft_raft_leader{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 10 1x3 10x45 }
      - { series: 'hsraft_raft_leader{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 10 1x2 10x46 }
      - { series: 'hsraft_raft_learners{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_raft_learners{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_raft_learners{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x4 16 36 56 76 96 116 136 156 176 196 216 236 256 276 296 316 336 354 374 394 416 434 454 474 494 514 534 554 574 594 614 634 654 674 694 714 726x9 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_raft_term{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 3 4x39 5x9 }
      - { series: 'hsraft_raft_term{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 3 4x3 5x45 }
      - { series: 'hsraft_raft_term{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 3 4x2 5x46 }
      - { series: 'hsraft_raft_voters{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 3x50 }
      - { series: 'hsraft_raft_voters{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 3x50 }
      - { series: 'hsraft_raft_voters{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 3x50 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x3 2x36 0x9 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x4 1x36 0x8 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="addresses"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="atlas"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="elapse"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="member loss"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="news"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="orders"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="relay address"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="relay probes"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="restart"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="text records"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.1:9090",job="hsraft",member="hs1",task="webhooks"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="addresses"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="atlas"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="elapse"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="member loss"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="news"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="orders"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="relay address"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="relay probes"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="restart"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="text records"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.2:9090",job="hsraft",member="hs2",task="webhooks"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="addresses"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="atlas"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="elapse"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="member loss"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="news"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="orders"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="relay address"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="relay probes"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="restart"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="text records"}', values: 0x50 }
      - { series: 'hsraft_task_panics_total{instance="10.77.122.3:9090",job="hsraft",member="hs3",task="webhooks"}', values: 0x50 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 0x50 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 0x50 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 0x50 }
      - { series: 'tailscale_up{env="prod",hostname="c1",job="hsraft-nodes",user="tagged-devices"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'tailscale_up{hostname="c2",job="hsraft-nodes",user="alice"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'tailscale_up{hostname="c3",job="hsraft-nodes",user="alice"}', values: 1x1 stale _ 1x1 _ stale 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.122.1:9090",job="hsraft",member="hs1"}', values: 1x50 }
      - { series: 'up{instance="10.77.122.1:9090",job="hsraft-nodes"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _ }
      - { series: 'up{instance="10.77.122.2:9090",job="hsraft",member="hs2"}', values: 1x50 }
      - { series: 'up{instance="10.77.122.2:9090",job="hsraft-nodes"}', values: 1 _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.122.3:9090",job="hsraft",member="hs3"}', values: 1x50 }
      - { series: 'up{instance="10.77.122.3:9090",job="hsraft-nodes"}', values: 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 }
    promql_expr_test:
      # healthy
      - eval_time: 31s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # leader cut off
      - eval_time: 401s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HsraftMemberCutOff", member="hs1"}', value: 1 }
          - { labels: '{alertname="HsraftOneMoreLossStopsWrites"}', value: 1 }
          - { labels: '{alertname="HsraftRelayWithdrawn"}', value: 1 }
          - { labels: '{alertname="HsraftVoterSilent"}', value: 1 }
      # recovered
      - eval_time: 503s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # no other alert fired at any time
      - eval_time: 502s
        expr: group by (alertname, member, hostname, name) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        exp_samples:
          - { labels: '{alertname="HsraftMemberCutOff", member="hs1"}', value: 1 }
          - { labels: '{alertname="HsraftOneMoreLossStopsWrites"}', value: 1 }
          - { labels: '{alertname="HsraftRelayWithdrawn"}', value: 1 }
          - { labels: '{alertname="HsraftVoterSilent"}', value: 1 }
