# Prometheus rules for the quorum, replication and member certificates. Runbook links are relative to docs/.
# hsraft_raft_leader is 0 on a member without a quorum. Its view of the cluster is stale, so the rules exclude it.
groups:
  - name: hsraft-quorum
    # With scrapes every 10 s that time out after 5 s, an alert is pending within 20 s.
    interval: 5s
    rules:
      # A restarted Prometheus would keep using its last samples for five minutes. 75 s allow for one scrape a minute.
      - alert: HsraftNoQuorum
        expr: absent(hsraft_raft_leader > 0 and time() - timestamp(hsraft_raft_leader) < 75)
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No member that Prometheus can reach has a quorum, so writes fail"
          runbook: "incidents/alerts.md#hsraftnoquorum"
      - alert: HsraftNoLeader
        expr: max(hsraft_raft_leader) == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No member has a leader, so writes fail"
          runbook: "incidents/alerts.md#hsraftnoleader"
      - alert: HsraftTargetsMissing
        expr: absent(time() - timestamp(up{job="hsraft"}) < 75)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Prometheus has no hsraft targets: the cluster is down or service discovery fails"
          runbook: "incidents/alerts.md#hsrafttargetsmissing"
  - name: hsraft-cluster
    rules:
      # The dashboards show 0 alerts only if this series exists.
      - record: hsraft:rules_loaded
        expr: vector(1)
      - alert: HsraftMemberDown
        expr: up{job="hsraft"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape a member"
          runbook: "incidents/alerts.md#hsraftmemberdown"
      - alert: HsraftMemberNotScraped
        expr: count(up{job="hsraft"}) < max(hsraft_raft_voters + hsraft_raft_learners unless on (instance) hsraft_raft_leader == 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has more members than Prometheus has targets"
          runbook: "incidents/alerts.md#hsraftmembernotscraped"
      - alert: HsraftMemberCutOff
        expr: hsraft_raft_leader == 0 and on () max(hsraft_raft_leader) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A member has no quorum while the other members have one"
          runbook: "incidents/alerts.md#hsraftmembercutoff"
      - alert: HsraftVoterSilent
        expr: max(hsraft_raft_voters_silent unless on (instance) hsraft_raft_leader == 0) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A voter does not respond to the leader"
          runbook: "incidents/alerts.md#hsraftvotersilent"
      # One or two voters never tolerate a failure.
      - alert: HsraftOneMoreLossStopsWrites
        expr: max(hsraft_cluster_failures_tolerated and on (instance) hsraft_raft_voters > 2) == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The cluster loses its quorum if one more voter fails"
          runbook: "incidents/alerts.md#hsraftonemorelossstopswrites"
      - alert: HsraftLeaderFlaps
        expr: max(changes(hsraft_raft_term[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "There were more than three leader elections in 15 minutes"
          runbook: "incidents/alerts.md#hsraftleaderflaps"
      - alert: HsraftMemberLags
        expr: max(hsraft_raft_lag_max unless on (instance) hsraft_raft_leader == 0) > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A member is more than 1,000 log entries behind the leader"
          runbook: "incidents/alerts.md#hsraftmemberlags"
      # Failures for lack of a quorum have their own alerts. This one would duplicate them and fire for minutes after recovery.
      - alert: HsraftWritesFail
        expr: sum(rate(hsraft_raft_proposal_failures_total[5m]) unless on (instance) count_over_time(ALERTS{alertname="HsraftMemberCutOff", alertstate="firing"}[5m])) > 0.1 unless on () count_over_time(ALERTS{alertname="HsraftNoLeader", alertstate="firing"}[5m])
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Writes are timing out"
          runbook: "incidents/alerts.md#hsraftwritesfail"
      - alert: HsraftReadOnly
        expr: max(hsraft_changes_halted) > 0
        labels: { severity: page }
        annotations:
          summary: "Members reject writes because their state hashes differ, or because they cannot apply a log entry"
          runbook: "incidents/alerts.md#hsraftreadonly"
      - alert: HsraftSyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(hsraft_raft_sync_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 disk sync latency of a member is above 50 ms"
          runbook: "incidents/alerts.md#hsraftsyncslow"
      - alert: HsraftSteppedAside
        expr: sum(increase(hsraft_raft_stepped_aside_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "A leader transferred leadership because its disk was slow"
          runbook: "incidents/alerts.md#hsraftsteppedaside"
      - alert: HsraftClockOff
        expr: max(abs(hsraft_clock_behind_milliseconds)) > 250
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The clock of a member differs from the others by more than 250 ms"
          runbook: "incidents/alerts.md#hsraftclockoff"
      - alert: HsraftClusterTimeAhead
        expr: min(hsraft_cluster_time_ahead_seconds and hsraft_cluster_can_commit == 1) > 60
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Cluster time is more than a minute ahead of the clocks"
          runbook: "incidents/alerts.md#hsraftclustertimeahead"
      - alert: HsraftDegraded
        expr: max(hsraft_cluster_healthy) == 0 and max(hsraft_raft_voters_silent) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "All voters respond, but the cluster is not healthy"
          runbook: "incidents/alerts.md#hsraftdegraded"
      - alert: HsraftUpgradeUnfinished
        expr: max(hsraft_feature_level_possible) > max(hsraft_feature_level)
        for: 3d
        labels: { severity: warning }
        annotations:
          summary: "All members run the new version, but the upgrade has not been finalized"
          runbook: "incidents/alerts.md#hsraftupgradeunfinished"
  - name: hsraft-certificates
    rules:
      - alert: HsraftMemberCertificateEnds
        expr: min(hsraft_member_certificate_seconds_left) < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A member certificate was not renewed and expires within 7 days"
          runbook: "incidents/alerts.md#hsraftmembercertificateends"
      - alert: HsraftAuthorityEnds
        expr: min(hsraft_authority_seconds_left) < 90 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The cluster CA expires within 90 days"
          runbook: "incidents/alerts.md#hsraftauthorityends"
