# Rules for Prometheus about the members among themselves. Runbooks: deploy/runbooks/bad-days.md, deploy/runbooks/monitoring.md
# hsraft_raft_leader is 0 at a member without a quorum. What such a member says of the cluster is old, so rules leave it out.
groups:
  - name: hsraft-quorum
    # With scrapes every 10 s that time out after 5 s, an alert is pending within 20 s.
    interval: 5s
    rules:
      # A restarted Prometheus would go on using its last samples for five minutes. 75 s allow for scrapes once a minute.
      - alert: HsraftNoQuorum
        expr: absent(hsraft_raft_leader > 0 and time() - timestamp(hsraft_raft_leader) < 75)
        for: 30s
        labels: { severity: page }
        annotations: { summary: "no member that Prometheus reaches has a quorum: no changes are taken", runbook: "bad-days.md#no-majority" }
      - alert: HsraftNoLeader
        expr: max(hsraft_raft_leader) == 0
        for: 30s
        labels: { severity: page }
        annotations: { summary: "no member knows a leader: no changes are taken", runbook: "bad-days.md#no-majority" }
      - alert: HsraftTargetsMissing
        expr: absent(time() - timestamp(up{job="hsraft"}) < 75)
        for: 1m
        labels: { severity: page }
        annotations: { summary: "Prometheus knows of no member: the cluster is down, or discovery fails", runbook: "monitoring.md#targets-are-missing" }
  - name: hsraft-cluster
    rules:
      # The boards show "no alerts" only where this exists.
      - record: hsraft:rules_loaded
        expr: vector(1)
      - alert: HsraftMemberDown
        expr: up{job="hsraft"} == 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "a member does not answer Prometheus", runbook: "bad-days.md#a-member-is-gone" }
      - alert: HsraftMemberNotScraped
        expr: count(up{job="hsraft"}) < max(hsraft_raft_voters + hsraft_raft_learners unless on (instance) hsraft_raft_leader == 0)
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "the cluster has more members than Prometheus has targets", runbook: "monitoring.md#targets-are-missing" }
      - alert: HsraftMemberCutOff
        expr: hsraft_raft_leader == 0 and on () max(hsraft_raft_leader) > 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "a member runs without a quorum while the others have one", runbook: "monitoring.md#a-member-is-cut-off" }
      - alert: HsraftVoterSilent
        expr: max(hsraft_raft_voters_silent unless on (instance) hsraft_raft_leader == 0) > 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "the leader does not hear a voter", runbook: "bad-days.md#a-member-is-gone" }
      # One or two voters never tolerate a failure.
      - alert: HsraftOneMoreLossStopsWrites
        expr: max(hsraft_cluster_failures_tolerated and on (instance) hsraft_raft_voters > 2) == 0
        for: 5m
        labels: { severity: page }
        annotations: { summary: "one more member lost, and no changes are taken", runbook: "bad-days.md#a-member-is-gone" }
      - alert: HsraftLeaderFlaps
        expr: max(changes(hsraft_raft_term[15m])) > 3
        labels: { severity: warning }
        annotations: { summary: "the lead changed more than three times in a quarter of an hour", runbook: "monitoring.md#leaders-change-often" }
      - alert: HsraftMemberLags
        expr: max(hsraft_raft_lag_max unless on (instance) hsraft_raft_leader == 0) > 1000
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "a member is more than a thousand entries behind", runbook: "monitoring.md#a-member-lags" }
      # Failures for lack of a quorum have their own alerts. This one would repeat them, and outlast the repair by minutes.
      - alert: HsraftWritesFail
        expr: sum(rate(hsraft_raft_proposal_failures_total[5m]) unless on (instance) count_over_time(ALERTS{alertname="HsraftMemberCutOff", alertstate="firing"}[5m])) > 0.1 unless on () count_over_time(ALERTS{alertname="HsraftNoLeader", alertstate="firing"}[5m])
        for: 2m
        labels: { severity: page }
        annotations: { summary: "changes are not answered in time, here or at the leader they were forwarded to", runbook: "monitoring.md#changes-fail" }
      - alert: HsraftReadOnly
        expr: max(hsraft_changes_halted) > 0
        labels: { severity: page }
        annotations: { summary: "no changes are taken: members came to different states and no majority agrees", runbook: "backup-and-disaster.md#states-differ" }
      - alert: HsraftSyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(hsraft_raft_sync_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "one sync of a hundred takes longer than 50 ms", runbook: "clients-and-proxies.md#when-the-leaders-disk-is-slow" }
      - alert: HsraftSteppedAside
        expr: sum(increase(hsraft_raft_stepped_aside_total[1h])) > 0
        labels: { severity: warning }
        annotations: { summary: "a member gave its lead away because its disk was slow", runbook: "clients-and-proxies.md#when-the-leaders-disk-is-slow" }
      - alert: HsraftClockOff
        expr: max(abs(hsraft_clock_behind_milliseconds)) > 250
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "a member's clock is more than 250 ms from the others'", runbook: "monitoring.md#a-clock-is-off" }
      - alert: HsraftUpgradeUnfinished
        expr: max(hsraft_feature_level_possible) > max(hsraft_feature_level)
        for: 3d
        labels: { severity: warning }
        annotations: { summary: "all programs are new, and the upgrade was not finished", runbook: "upgrade.md#the-end-of-it" }
  - name: hsraft-certificates
    rules:
      - alert: HsraftMemberCertificateEnds
        expr: min(hsraft_member_certificate_seconds_left) < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "a member has not renewed its certificate and will be cut off", runbook: "certificates.md#a-new-certificate-for-a-member-now" }
      - alert: HsraftAuthorityEnds
        expr: min(hsraft_authority_seconds_left) < 90 * 86400
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "the members' authority ends within ninety days", runbook: "certificates.md#replace-the-authority" }
