# What the rules do with made-up measurements; recorded/ has real ones. Run: promtool test rules deploy/prometheus/tests.yml
rule_files: [backup-and-integrity.yml, cluster.yml, clients.yml, nodes.yml]
evaluation_interval: 1m
tests:
  # Nothing was ever archived (-1), by anybody.
  - interval: 1m
    input_series:
      - { series: 'hsraft_backup_rpo_seconds{instance="hs1"}', values: "-1x60" }
      - { series: 'hsraft_backup_rpo_seconds{instance="hs2"}', values: "-1x60" }
    alert_rule_test:
      - { eval_time: 29m, alertname: HsraftNoBackup }
      - eval_time: 31m
        alertname: HsraftNoBackup
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The cluster has no backup"
              runbook: "incidents/alerts.md#hsraftnobackup"
      - { eval_time: 31m, alertname: HsraftBackupBehind }
  # Archived until minute 5, then the place is gone.
  - interval: 1m
    input_series:
      - { series: 'hsraft_backup_rpo_seconds{instance="hs1"}', values: "8x5 68+60x20" }
      - { series: 'hsraft_backup_failing{instance="hs1"}', values: "0x5 1x20" }
    alert_rule_test:
      - { eval_time: 5m, alertname: HsraftBackupBehind }
      - eval_time: 8m
        alertname: HsraftBackupBehind
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Writes older than one minute are missing from the backup"
              runbook: "incidents/alerts.md#hsraftbackupbehind"
      - eval_time: 9m
        alertname: HsraftBackupFailing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The last backup attempt failed"
              runbook: "incidents/alerts.md#hsraftbackupfailing"
      - { eval_time: 9m, alertname: HsraftNoBackup }
  # One member of three is wrong, and one has no room: both page at once.
  - interval: 1m
    input_series:
      - { series: 'hsraft_state_hash_mismatches{instance="hs1"}', values: "0x10" }
      - { series: 'hsraft_state_hash_mismatches{instance="hs2"}', values: "0x4 1x5" }
      - { series: 'hsraft_disk_short{instance="hs3"}', values: "0x4 1x5" }
    alert_rule_test:
      - { eval_time: 4m, alertname: HsraftStatesDiffer }
      - { eval_time: 4m, alertname: HsraftDiskShort }
      - eval_time: 6m
        alertname: HsraftStatesDiffer
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The state hashes of the members differ"
              runbook: "incidents/alerts.md#hsraftstatesdiffer"
      - eval_time: 6m
        alertname: HsraftDiskShort
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The disk of a member is almost full"
              runbook: "incidents/alerts.md#hsraftdiskshort"
  # One of three is gone, then two.
  - interval: 1m
    input_series:
      - { series: 'up{job="hsraft", instance="hs1"}', values: "1x40" }
      - { series: 'up{job="hsraft", instance="hs2"}', values: "1x9 0x30" }
      - { series: 'up{job="hsraft", instance="hs3"}', values: "1x19 0x20" }
      - { series: 'hsraft_raft_leader{instance="hs1"}', values: "1x19 0x20" }
    alert_rule_test:
      - { eval_time: 11m, alertname: HsraftMemberDown }
      - eval_time: 13m
        alertname: HsraftMemberDown
        exp_alerts:
          - exp_labels: { instance: hs2, job: hsraft, severity: warning }
            exp_annotations:
              summary: "Prometheus cannot scrape a member"
              runbook: "incidents/alerts.md#hsraftmemberdown"
      - { eval_time: 19m, alertname: HsraftNoQuorum }
      - eval_time: 22m
        alertname: HsraftNoQuorum
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "No member that Prometheus can reach has a quorum, so writes fail"
              runbook: "incidents/alerts.md#hsraftnoquorum"
      - { eval_time: 19m, alertname: HsraftNoLeader }
      - eval_time: 22m
        alertname: HsraftNoLeader
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "No member has a leader, so writes fail"
              runbook: "incidents/alerts.md#hsraftnoleader"
  # The leader hears two of three; nobody can be lost any more.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_voters{instance="hs1"}', values: "3x30" }
      - { series: 'hsraft_raft_voters_silent{instance="hs1"}', values: "0x9 1x20" }
      - { series: 'hsraft_raft_voters_silent{instance="hs2"}', values: "0x30" }
      - { series: 'hsraft_cluster_failures_tolerated{instance="hs1"}', values: "1x9 0x20" }
    alert_rule_test:
      - { eval_time: 10m, alertname: HsraftVoterSilent }
      - eval_time: 12m
        alertname: HsraftVoterSilent
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "A voter does not respond to the leader"
              runbook: "incidents/alerts.md#hsraftvotersilent"
      - { eval_time: 12m, alertname: HsraftOneMoreLossStopsWrites }
      - eval_time: 16m
        alertname: HsraftOneMoreLossStopsWrites
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The cluster loses its quorum if one more voter fails"
              runbook: "incidents/alerts.md#hsraftonemorelossstopswrites"
  # A cluster of five that lost one can lose another.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_voters{instance="hs1"}', values: "5x30" }
      - { series: 'hsraft_cluster_failures_tolerated{instance="hs1"}', values: "2x9 1x20" }
      - { series: 'hsraft_raft_voters_silent{instance="hs1"}', values: "0x9 1x20" }
    alert_rule_test:
      - { eval_time: 30m, alertname: HsraftOneMoreLossStopsWrites }
  # All clocks were eight hours ahead, and are corrected.
  - interval: 1m
    input_series:
      - { series: 'hsraft_cluster_time_ahead_seconds{instance="hs1"}', values: "1x9 28800x20" }
      - { series: 'hsraft_cluster_can_commit{instance="hs1"}', values: "1x30" }
      - { series: 'hsraft_cluster_healthy{instance="hs1"}', values: "1x9 0x20" }
      - { series: 'hsraft_raft_voters_silent{instance="hs1"}', values: "0x30" }
    alert_rule_test:
      - { eval_time: 9m, alertname: HsraftClusterTimeAhead }
      - eval_time: 12m
        alertname: HsraftClusterTimeAhead
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Cluster time is more than a minute ahead of the clocks"
              runbook: "incidents/alerts.md#hsraftclustertimeahead"
      - { eval_time: 20m, alertname: HsraftDegraded }
      - eval_time: 26m
        alertname: HsraftDegraded
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "All voters respond, but the cluster is not healthy"
              runbook: "incidents/alerts.md#hsraftdegraded"
  # Every three minutes another term, and nothing before.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_term{instance="hs1"}', values: "7x15 8 8 8 9 9 9 10 10 10 11 11 11" }
    alert_rule_test:
      - { eval_time: 15m, alertname: HsraftLeaderFlaps }
      - eval_time: 27m
        alertname: HsraftLeaderFlaps
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "There were more than three leader elections in 15 minutes"
              runbook: "incidents/alerts.md#hsraftleaderflaps"
  # A slow member: behind, its disk takes 100 ms, its clock goes wrong, and it leads no more.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_lag_max{instance="hs1"}', values: "10x9 4000x20" }
      - { series: 'hsraft_clock_behind_milliseconds{instance="hs2"}', values: "20x9 -400x20" }
      - { series: 'hsraft_raft_stepped_aside_total{instance="hs2"}', values: "0x19 1x10" }
      - { series: 'hsraft_raft_sync_seconds_bucket{instance="hs2", le="0.05"}', values: "0+60x9 600+0x20" }
      - { series: 'hsraft_raft_sync_seconds_bucket{instance="hs2", le="0.1"}', values: "0+60x30" }
      - { series: 'hsraft_raft_sync_seconds_bucket{instance="hs2", le="+Inf"}', values: "0+60x30" }
    alert_rule_test:
      - { eval_time: 14m, alertname: HsraftMemberLags }
      - eval_time: 16m
        alertname: HsraftMemberLags
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "A member is more than 1,000 log entries behind the leader"
              runbook: "incidents/alerts.md#hsraftmemberlags"
      - { eval_time: 10m, alertname: HsraftClockOff }
      - eval_time: 12m
        alertname: HsraftClockOff
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The clock of a member differs from the others by more than 250 ms"
              runbook: "incidents/alerts.md#hsraftclockoff"
      - { eval_time: 19m, alertname: HsraftSteppedAside }
      - eval_time: 21m
        alertname: HsraftSteppedAside
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "A leader transferred leadership because its disk was slow"
              runbook: "incidents/alerts.md#hsraftsteppedaside"
      - { eval_time: 9m, alertname: HsraftSyncSlow }
      - eval_time: 28m
        alertname: HsraftSyncSlow
        exp_alerts:
          - exp_labels: { instance: hs2, severity: warning }
            exp_annotations:
              summary: "The p99 disk sync latency of a member is above 50 ms"
              runbook: "incidents/alerts.md#hsraftsyncslow"
  # Changes go unanswered, and no majority agrees on a state.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_proposal_failures_total{instance="hs1"}', values: "0x9 0+60x20" }
      - { series: 'hsraft_changes_halted{instance="hs3"}', values: "0x9 1x20" }
    alert_rule_test:
      - { eval_time: 9m, alertname: HsraftWritesFail }
      - eval_time: 15m
        alertname: HsraftWritesFail
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Writes are timing out"
              runbook: "incidents/alerts.md#hsraftwritesfail"
      - { eval_time: 9m, alertname: HsraftReadOnly }
      - eval_time: 11m
        alertname: HsraftReadOnly
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Members reject writes because their state hashes differ, or because they cannot apply a log entry"
              runbook: "incidents/alerts.md#hsraftreadonly"
  # It has ended.
  - interval: 1m
    input_series:
      - { series: 'hsraft_client_certificate_seconds_left{instance="hs2"}', values: "200000x9 0x20" }
    alert_rule_test:
      - { eval_time: 9m, alertname: HsraftClientCertificateEndsNow }
      - eval_time: 16m
        alertname: HsraftClientCertificateEndsNow
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The server certificate expires within 2 days or has expired"
              runbook: "incidents/alerts.md#hsraftclientcertificateendsnow"
  # A certificate for six days that is about to be renewed, and a relay host that fails.
  - interval: 1m
    input_series:
      - { series: 'hsraft_client_certificate_seconds_left{instance="hs1"}', values: "170000x90" }
      - { series: 'hsraft_client_certificate_lifetime_seconds{instance="hs1"}', values: "500000x90" }
      - { series: 'hsraft_relay_host_up{instance="hs1", name="shanghai"}', values: "1x9 0x20" }
    alert_rule_test:
      - { eval_time: 90m, alertname: HsraftClientCertificateEnds }
      - { eval_time: 90m, alertname: HsraftClientCertificateEndsNow }
      - { eval_time: 11m, alertname: HsraftRelayHostDown }
      - eval_time: 13m
        alertname: HsraftRelayHostDown
        exp_alerts:
          - exp_labels: { name: shanghai, severity: warning }
            exp_annotations:
              summary: "Relay host shanghai is down"
              runbook: "incidents/alerts.md#hsraftrelayhostdown"
  # The identity provider is down, and then refuses everybody.
  - interval: 1m
    input_series:
      - { series: 'hsraft_offboarding_users{instance="hs1", state="failing"}', values: "9x9 0x9" }
      - { series: 'hsraft_offboarding_users{instance="hs1", state="held"}', values: "0x9 9x9" }
    alert_rule_test:
      - { eval_time: 4m, alertname: HsraftOffboardingFailing }
      - { eval_time: 9m, alertname: HsraftOffboardingHeld }
      - eval_time: 6m
        alertname: HsraftOffboardingFailing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Users cannot be checked with the identity provider"
              runbook: "incidents/alerts.md#hsraftoffboardingfailing"
      - eval_time: 12m
        alertname: HsraftOffboardingHeld
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Users keep access that the identity provider no longer confirms"
              runbook: "incidents/alerts.md#hsraftoffboardingheld"
  # Plain HTTP only.
  - interval: 1m
    input_series:
      - { series: 'hsraft_client_certificate_seconds_left{instance="hs1"}', values: "-1x90" }
    alert_rule_test:
      - { eval_time: 90m, alertname: HsraftClientCertificateEnds }
      - { eval_time: 90m, alertname: HsraftClientCertificateEndsNow }
  # Clients and people are turned away.
  - interval: 1m
    input_series:
      - { series: 'hsraft_client_port_open{instance="hs2"}', values: "1x9 0x40" }
      - { series: 'hsraft_client_connections_refused_total{instance="hs1", reason="address"}', values: "0x9 0+600x40" }
      - { series: 'hsraft_noise_handshakes_total{instance="hs1", result="malformed"}', values: "0x9 0+600x40" }
      - { series: 'hsraft_noise_handshakes_total{instance="hs1", result="ok"}', values: "0+6000x50" }
      - { series: 'headscale_api_requests_total{instance="hs1", method="GET", path="other", status="401"}', values: "0x9 0+120x40" }
      - { series: 'headscale_api_requests_total{instance="hs1", method="POST", path="/api/v1/user", status="503"}', values: "0x9 0+30x40" }
      - { series: 'derp_refused{instance="hs3", reason="stranger"}', values: "0x9 0+600x40" }
    alert_rule_test:
      - { eval_time: 24m, alertname: HsraftClientPortClosed }
      - eval_time: 26m
        alertname: HsraftClientPortClosed
        exp_alerts:
          - exp_labels: { instance: hs2, severity: warning }
            exp_annotations:
              summary: "The client port of a member is closed"
              runbook: "incidents/alerts.md#hsraftclientportclosed"
      - { eval_time: 14m, alertname: HsraftClientsTurnedAway }
      - eval_time: 20m
        alertname: HsraftClientsTurnedAway
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Client connections are rejected because a connection limit is reached"
              runbook: "incidents/alerts.md#hsraftclientsturnedaway"
      - { eval_time: 19m, alertname: HsraftHandshakesFail }
      - eval_time: 25m
        alertname: HsraftHandshakesFail
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Noise handshakes of clients are failing"
              runbook: "incidents/alerts.md#hsrafthandshakesfail"
      - { eval_time: 14m, alertname: HsraftKeysGuessed }
      - eval_time: 22m
        alertname: HsraftKeysGuessed
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "API requests are repeatedly rejected as unauthorized or rate limited"
              runbook: "incidents/alerts.md#hsraftkeysguessed"
      - { eval_time: 14m, alertname: HsraftApiFails }
      - eval_time: 22m
        alertname: HsraftApiFails
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The API returns server errors"
              runbook: "incidents/alerts.md#hsraftapifails"
      - { eval_time: 19m, alertname: HsraftRelayRefuses }
      - eval_time: 25m
        alertname: HsraftRelayRefuses
        exp_alerts:
          - exp_labels: { instance: hs3, severity: warning }
            exp_annotations:
              summary: "A DERP relay is refusing connections"
              runbook: "incidents/alerts.md#hsraftrelayrefuses"
  # A receiver is away, a file was edited on one member, a relay was left out.
  - interval: 1m
    input_series:
      - { series: 'hsraft_webhook_failures_total{instance="hs1"}', values: "0x9 0+1x40" }
      - { series: 'hsraft_cert_dns_failures_total{instance="hs1"}', values: "0x9 0+1x40" }
      - { series: 'hsraft_task_panics_total{instance="hs1",task="atlas"}', values: "0x9 1x40" }
      - { series: 'hsraft_policy_file_differs{instance="hs2"}', values: "0x9 1x40" }
      - { series: 'hsraft_members_silent{instance="hs1"}', values: "0x9 1x40" }
    alert_rule_test:
      - { eval_time: 14m, alertname: HsraftWebhookFails }
      - eval_time: 20m
        alertname: HsraftWebhookFails
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Webhook deliveries are failing"
              runbook: "incidents/alerts.md#hsraftwebhookfails"
      - { eval_time: 14m, alertname: HsraftCertDnsFails }
      - eval_time: 20m
        alertname: HsraftCertDnsFails
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "DNS updates for the HTTPS certificates of nodes are failing"
              runbook: "incidents/alerts.md#hsraftcertdnsfails"
      - { eval_time: 9m, alertname: HsraftTaskPanicked }
      - eval_time: 12m
        alertname: HsraftTaskPanicked
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "A background task panicked; network maps may no longer be updated"
              runbook: "incidents/alerts.md#hsrafttaskpanicked"
      - { eval_time: 24m, alertname: HsraftPolicyFileDiffers }
      - eval_time: 26m
        alertname: HsraftPolicyFileDiffers
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The policy file of a member differs from the active policy"
              runbook: "incidents/alerts.md#hsraftpolicyfilediffers"
      - { eval_time: 11m, alertname: HsraftRelayWithdrawn }
      - eval_time: 13m
        alertname: HsraftRelayWithdrawn
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The relay of an unreachable member was removed from the DERP map"
              runbook: "incidents/alerts.md#hsraftrelaywithdrawn"
  # Backups that get old, and one that cannot be restored.
  - interval: 1m
    input_series:
      - { series: 'hsraft_backup_full_age_seconds{instance="hs1"}', values: "0+60x200" }
      - { series: 'hsraft_backup_trial_failed{instance="hs1"}', values: "0x9 1x190" }
    alert_rule_test:
      - { eval_time: 120m, alertname: HsraftBackupFullOld }
      - eval_time: 127m
        alertname: HsraftBackupFullOld
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The newest full backup is older than two hours"
              runbook: "incidents/alerts.md#hsraftbackupfullold"
      - { eval_time: 9m, alertname: HsraftBackupTrialFailed }
      - eval_time: 11m
        alertname: HsraftBackupTrialFailed
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "The last test restore of a backup failed"
              runbook: "incidents/alerts.md#hsraftbackuptrialfailed"
  # Both say so in one last scrape. hs2 is removed, hs3 is replaced at its address.
  - interval: 1m
    input_series:
      - { series: 'hsraft_quarantined{instance="hs2"}', values: "0x9 1 stale" }
      - { series: 'up{job="hsraft", instance="hs2"}', values: "1x10 0x9 stale" }
      - { series: 'hsraft_quarantined{instance="hs3"}', values: "0x9 1 stale _x48 0x5" }
      - { series: 'up{job="hsraft", instance="hs3"}', values: "1x10 0x48 1x5" }
    alert_rule_test:
      - { eval_time: 9m, alertname: HsraftQuarantined }
      - eval_time: 59m
        alertname: HsraftQuarantined
        exp_alerts:
          - exp_labels: { instance: hs3, severity: page }
            exp_annotations:
              summary: "A member is quarantined because its data is damaged or inconsistent"
              runbook: "incidents/alerts.md#hsraftquarantined"
      - { eval_time: 61m, alertname: HsraftQuarantined }
  # A cluster of one never tolerates a failure.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_voters{instance="hs1"}', values: "1x10" }
      - { series: 'hsraft_cluster_failures_tolerated{instance="hs1"}', values: "0x10" }
    alert_rule_test:
      - { eval_time: 10m, alertname: HsraftOneMoreLossStopsWrites }
  # One pod is deleted and takes its series along, then the other two.
  - interval: 1m
    input_series:
      - { series: 'up{job="hsraft", instance="hs1"}', values: "1x19 stale" }
      - { series: 'up{job="hsraft", instance="hs2"}', values: "1x19 stale" }
      - { series: 'up{job="hsraft", instance="hs3"}', values: "1x9 stale" }
      - { series: 'hsraft_raft_leader{instance="hs1"}', values: "1x19 stale" }
      - { series: 'hsraft_raft_voters{instance="hs1"}', values: "3x19 stale" }
      - { series: 'hsraft_raft_learners{instance="hs1"}', values: "0x19 stale" }
    alert_rule_test:
      - { eval_time: 11m, alertname: HsraftMemberNotScraped }
      - eval_time: 12m
        alertname: HsraftMemberNotScraped
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The cluster has more members than Prometheus has targets"
              runbook: "incidents/alerts.md#hsraftmembernotscraped"
      - { eval_time: 19m, alertname: HsraftNoQuorum }
      - { eval_time: 19m, alertname: HsraftTargetsMissing }
      - eval_time: 21m
        alertname: HsraftNoQuorum
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "No member that Prometheus can reach has a quorum, so writes fail"
              runbook: "incidents/alerts.md#hsraftnoquorum"
      - eval_time: 21m
        alertname: HsraftTargetsMissing
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Prometheus has no hsraft targets: the cluster is down or service discovery fails"
              runbook: "incidents/alerts.md#hsrafttargetsmissing"
  # hs1 is cut off for half an hour. Its view of the backups gets old, and it keeps closing its client port.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_leader{instance="hs1"}', values: "1x4 0x29 2x40" }
      - { series: 'hsraft_raft_leader{instance="hs2"}', values: "1x4 2x70" }
      - { series: 'hsraft_backup_rpo_seconds{instance="hs1"}', values: "1x4 60+60x29 1x40" }
      - { series: 'hsraft_backup_rpo_seconds{instance="hs2"}', values: "1x75" }
      - { series: 'hsraft_client_port_open{instance="hs1"}', values: "1x4 0x29 1x40" }
      - { series: 'hsraft_clients_sent_away_total{instance="hs1"}', values: "0x4 2+2x29 60x40" }
    alert_rule_test:
      - { eval_time: 5m, alertname: HsraftMemberCutOff }
      - eval_time: 7m
        alertname: HsraftMemberCutOff
        exp_alerts:
          - exp_labels: { instance: hs1, severity: warning }
            exp_annotations:
              summary: "A member has no quorum while the other members have one"
              runbook: "incidents/alerts.md#hsraftmembercutoff"
      - { eval_time: 34m, alertname: HsraftNoQuorum }
      - { eval_time: 34m, alertname: HsraftBackupBehind }
      - { eval_time: 34m, alertname: HsraftClientPortClosed }
      - { eval_time: 34m, alertname: HsraftClientsSentAway }
      - { eval_time: 50m, alertname: HsraftClientsSentAway }
      - { eval_time: 70m, alertname: HsraftClientsSentAway }
  # A member loses its quorum between the scrapes, once a minute.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_leader{instance="hs1"}', values: "1x30" }
      - { series: 'hsraft_clients_sent_away_total{instance="hs1"}', values: "0x9 1+1x20" }
    alert_rule_test:
      - { eval_time: 14m, alertname: HsraftClientsSentAway }
      - eval_time: 20m
        alertname: HsraftClientsSentAway
        exp_alerts:
          - exp_labels: { instance: hs1, severity: warning }
            exp_annotations:
              summary: "A member repeatedly loses its quorum and disconnects its clients"
              runbook: "incidents/alerts.md#hsraftclientssentaway"
  # A machine is cloned, a router fails its probes, and an external relay is down. A former leader says so of another.
  - interval: 1m
    input_series:
      - { series: 'hsraft_node_duplicated{instance="hs1", node_id="7", node="web"}', values: "_x10 1x4 stale" }
      - { series: 'hsraft_node_duplicated{instance="hs2", node_id="7", node="web"}', values: "_x10 1x4 stale" }
      - { series: 'hsraft_router_probes_failed_total{instance="hs1"}', values: "0x9 1+1x20" }
      - { series: 'hsraft_raft_is_leader{instance="hs1"}', values: "1x30" }
      - { series: 'hsraft_raft_is_leader{instance="hs2"}', values: "0x30" }
      - { series: 'hsraft_derp_external_up{instance="hs1", region="fra"}', values: "1x9 0x20" }
      - { series: 'hsraft_derp_external_up{instance="hs2", region="ams"}', values: "0x30" }
    alert_rule_test:
      - { eval_time: 9m, alertname: HsraftNodeDuplicated }
      - eval_time: 11m
        alertname: HsraftNodeDuplicated
        exp_alerts:
          - exp_labels: { node_id: "7", node: web, severity: warning }
            exp_annotations:
              summary: "Node web runs on more than one machine"
              runbook: "incidents/alerts.md#hsraftnodeduplicated"
      - { eval_time: 21m, alertname: HsraftNodeDuplicated }
      - { eval_time: 12m, alertname: HsraftRouterProbesFail }
      - eval_time: 17m
        alertname: HsraftRouterProbesFail
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Health probes of routers, service hosts or app connectors are failing"
              runbook: "incidents/alerts.md#hsraftrouterprobesfail"
      - { eval_time: 11m, alertname: HsraftExternalRelayDown }
      - eval_time: 13m
        alertname: HsraftExternalRelayDown
        exp_alerts:
          - exp_labels: { region: fra, severity: warning }
            exp_annotations:
              summary: "External DERP region fra was removed from the DERP map"
              runbook: "incidents/alerts.md#hsraftexternalrelaydown"
  # One of two services loses its last host. A member without a quorum does not know it.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_leader{instance="hs1"}', values: "1x30" }
      - { series: 'hsraft_raft_leader{instance="hs2"}', values: "0x30" }
      - { series: 'hsraft_service_hosts_serving{instance="hs1", name="svc:db"}', values: "2x9 1x20" }
      - { series: 'hsraft_service_hosts_serving{instance="hs1", name="svc:web"}', values: "1x9 0x9 1x10" }
      - { series: 'hsraft_service_hosts_serving{instance="hs2", name="svc:web"}', values: "1x30" }
    alert_rule_test:
      - { eval_time: 11m, alertname: HsraftServiceUnavailable }
      - eval_time: 13m
        alertname: HsraftServiceUnavailable
        exp_alerts:
          - exp_labels: { name: "svc:web", severity: warning }
            exp_annotations:
              summary: "No host serves svc:web"
              runbook: "incidents/alerts.md#hsraftserviceunavailable"
      - { eval_time: 21m, alertname: HsraftServiceUnavailable }
  # Two of four nodes go offline. No member sends node metrics in minute 13, and the alerts do not start over.
  - interval: 1m
    input_series:
      - { series: 'hsraft_node_metrics_current', values: "1x12 stale 1x10" }
      - { series: 'tailscale_up{hostname="db", user="alice", env="prod"}', values: "1x9 0x2 stale 0x10" }
      - { series: 'tailscale_up{hostname="laptop", user="alice"}', values: "1x9 0x2 stale 0x10" }
      - { series: 'tailscale_up{hostname="web", user="alice", env="prod"}', values: "1x12 stale 1x10" }
      - { series: 'tailscale_up{hostname="phone", user="alice"}', values: "1x12 stale 1x10" }
    alert_rule_test:
      - { eval_time: 11m, alertname: HsraftProductionNodeDown }
      - eval_time: 13m
        alertname: HsraftProductionNodeDown
        exp_alerts:
          - exp_labels: { hostname: db, user: alice, env: prod, severity: page }
            exp_annotations:
              summary: "Production node db is offline"
              runbook: "incidents/alerts.md#hsraftproductionnodedown"
      - { eval_time: 14m, alertname: HsraftNodeDown }
      - eval_time: 15m
        alertname: HsraftNodeDown
        exp_alerts:
          - exp_labels: { hostname: laptop, user: alice, severity: warning }
            exp_annotations:
              summary: "Node laptop is offline"
              runbook: "incidents/alerts.md#hsraftnodedown"
      - { eval_time: 14m, alertname: HsraftManyNodesOffline }
      - eval_time: 15m
        alertname: HsraftManyNodesOffline
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "50% of the nodes are offline"
              runbook: "incidents/alerts.md#hsraftmanynodesoffline"
  # An ephemeral node goes offline and is deleted.
  - interval: 1m
    input_series:
      - { series: 'hsraft_node_metrics_current', values: "1x20" }
      - { series: 'tailscale_up{hostname="job", user="alice", env="prod"}', values: "1x9 0 stale" }
    alert_rule_test:
      - { eval_time: 12m, alertname: HsraftProductionNodeDown }
  # Keys that have expired, that have seven days left in minute 10, and that have a month.
  - interval: 1m
    input_series:
      - { series: 'headscale_nodes_expiry_timestamp{id="1", name="old"}', values: "60x30" }
      - { series: 'headscale_nodes_expiry_timestamp{id="2", name="soon"}', values: "605400x30" }
      - { series: 'headscale_nodes_expiry_timestamp{id="3", name="later"}', values: "2592000x30" }
    alert_rule_test:
      - { eval_time: 15m, alertname: HsraftNodeKeyExpires }
      - eval_time: 17m
        alertname: HsraftNodeKeyExpires
        exp_alerts:
          - exp_labels: { id: "2", name: soon, severity: warning }
            exp_annotations:
              summary: "The key of node soon expires within 7 days"
              runbook: "incidents/alerts.md#hsraftnodekeyexpires"
  # Node metrics come from a member without a quorum, then from nobody, and at last the quorum is lost.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_leader{instance="hs2"}', values: "2x29 0x10" }
      - { series: 'hsraft_node_metrics_current', values: "1x9 0x9 stale" }
      - { series: 'tailscale_up{hostname="db", user="alice", env="prod"}', values: "1x9 0x9 stale" }
    alert_rule_test:
      - { eval_time: 11m, alertname: HsraftNodeMetricsMissing }
      - eval_time: 13m
        alertname: HsraftNodeMetricsMissing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Prometheus has no current node metrics, so node alerts cannot fire"
              runbook: "incidents/alerts.md#hsraftnodemetricsmissing"
      - { eval_time: 15m, alertname: HsraftProductionNodeDown }
      - eval_time: 29m
        alertname: HsraftNodeMetricsMissing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Prometheus has no current node metrics, so node alerts cannot fire"
              runbook: "incidents/alerts.md#hsraftnodemetricsmissing"
      - { eval_time: 35m, alertname: HsraftNodeMetricsMissing }
  # Prometheus stops just after a leader change, and finds no member when it starts again.
  - interval: 1m
    input_series:
      - { series: 'hsraft_raft_leader{instance="a"}', values: 1 1 }
      - { series: hsraft_node_metrics_current, values: 1 stale }
    alert_rule_test:
      - { eval_time: 4m, alertname: HsraftNodeMetricsMissing }
