# A member finds its database damaged and exits.
# Recorded by chaos-tests/network/scenarios/monitoring.py; record it again instead of editing it.
rule_files: [../backup-and-integrity.yml, ../cluster.yml, ../clients.yml, ../nodes.yml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c1",id="1",ip_addresses="100.64.0.1,fd7a:115c:a1e0::1",job="hsraft-nodes",name="c1",os="linux",tags="tag:prod",user="tagged-devices",version="1.102.5"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c2",id="2",ip_addresses="100.64.0.2,fd7a:115c:a1e0::2",job="hsraft-nodes",name="c2",os="linux",user="alice",version="1.102.5"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_info{ephemeral="false",hostname="c3",id="3",ip_addresses="100.64.0.3,fd7a:115c:a1e0::3",job="hsraft-nodes",name="c3",os="linux",user="alice",version="1.102.5"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="1",job="hsraft-nodes",name="c1"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="2",job="hsraft-nodes",name="c2"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'headscale_nodes_online{id="3",job="hsraft-nodes",name="c3"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'hsraft_backup_failing{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_backup_failing{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_backup_failing{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x22 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 8x1 7x3 8x16 }
      - { series: 'hsraft_backup_rpo_seconds{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x2 0 stale _x18 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_backup_trial_failed{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_cert_dns_failures_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_changes_halted{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_changes_halted{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_changes_halted{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: -4 -2 -4 -2 -1 0x17 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: -1 -4 -3 -2 -1 0x17 }
      - { series: 'hsraft_clock_behind_milliseconds{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: -6 0 -2x1 stale _x18 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x22 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 1x22 }
      - { series: 'hsraft_cluster_can_commit{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x3 stale _x18 }
      - { series: 'hsraft_disk_short{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_disk_short{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_disk_short{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_members_silent{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x4 1x17 }
      - { series: 'hsraft_members_silent{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x4 1x17 }
      - { series: 'hsraft_members_silent{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_node_metrics_current{job="hsraft-nodes"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'hsraft_quarantined{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_quarantined{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_quarantined{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 1 stale _x17 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x22 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_raft_is_leader{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_raft_leader{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x22 }
      - { series: 'hsraft_raft_leader{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 1x22 }
      - { series: 'hsraft_raft_leader{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x3 stale _x18 }
      - { series: 'hsraft_raft_learners{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_raft_learners{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_raft_learners{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_raft_proposal_failures_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_raft_stepped_aside_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_raft_term{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 4x22 }
      - { series: 'hsraft_raft_term{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 4x22 }
      - { series: 'hsraft_raft_term{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 4x3 stale _x18 }
      - { series: 'hsraft_raft_voters{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 3x22 }
      - { series: 'hsraft_raft_voters{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 3x22 }
      - { series: 'hsraft_raft_voters{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 3x3 stale _x18 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x4 1x17 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_raft_voters_silent{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_router_probes_failed_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_state_hash_mismatches{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="addresses"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="atlas"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="elapse"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="member loss"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="news"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="orders"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="relay address"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="relay probes"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="restart"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="text records"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.1:9090",job="hsraft",member="hs1",task="webhooks"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="addresses"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="atlas"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="elapse"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="member loss"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="news"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="orders"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="relay address"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="relay probes"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="restart"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="text records"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.2:9090",job="hsraft",member="hs2",task="webhooks"}', values: 0x22 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="addresses"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="atlas"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="elapse"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="member loss"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="news"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="orders"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="relay address"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="relay probes"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="restart"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="text records"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_task_panics_total{instance="10.77.124.3:9090",job="hsraft",member="hs3",task="webhooks"}', values: 0x3 stale _x18 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 0x22 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 0x22 }
      - { series: 'hsraft_webhook_failures_total{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 0x3 stale _x18 }
      - { series: 'tailscale_up{env="prod",hostname="c1",job="hsraft-nodes",user="tagged-devices"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'tailscale_up{hostname="c2",job="hsraft-nodes",user="alice"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'tailscale_up{hostname="c3",job="hsraft-nodes",user="alice"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.124.1:9090",job="hsraft",member="hs1"}', values: 1x22 }
      - { series: 'up{instance="10.77.124.1:9090",job="hsraft-nodes"}', values: _ 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 }
      - { series: 'up{instance="10.77.124.2:9090",job="hsraft",member="hs2"}', values: 1x22 }
      - { series: 'up{instance="10.77.124.2:9090",job="hsraft-nodes"}', values: 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _x2 1 _ }
      - { series: 'up{instance="10.77.124.3:9090",job="hsraft",member="hs3"}', values: 1x4 0x17 }
      - { series: 'up{instance="10.77.124.3:9090",job="hsraft-nodes"}', values: 1x1 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 _x2 0 }
    promql_expr_test:
      # healthy
      - eval_time: 31s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples: []
      # quarantine
      - eval_time: 223s
        expr: group by (alertname, member, hostname, name) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HsraftMemberDown", member="hs3"}', value: 1 }
          - { labels: '{alertname="HsraftQuarantined", member="hs3"}', value: 1 }
          - { labels: '{alertname="HsraftRelayWithdrawn"}', value: 1 }
          - { labels: '{alertname="HsraftVoterSilent"}', value: 1 }
      # no other alert fired at any time
      - eval_time: 223s
        expr: group by (alertname, member, hostname, name) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        exp_samples:
          - { labels: '{alertname="HsraftMemberDown", member="hs3"}', value: 1 }
          - { labels: '{alertname="HsraftQuarantined", member="hs3"}', value: 1 }
          - { labels: '{alertname="HsraftRelayWithdrawn"}', value: 1 }
          - { labels: '{alertname="HsraftVoterSilent"}', value: 1 }
