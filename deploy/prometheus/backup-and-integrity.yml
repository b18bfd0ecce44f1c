# Rules for Prometheus about backups, disks and states. Runbook: deploy/runbooks/backup-and-disaster.md
groups:
  - name: hsraft-backup
    rules:
      - alert: HsraftNoBackup
        expr: max(hsraft_backup_rpo_seconds) < 0
        for: 30m
        labels: { severity: warning }
        annotations: { summary: "no member has archived anything", runbook: "backup-and-disaster.md#once" }
      - alert: HsraftBackupBehind
        expr: max(hsraft_backup_rpo_seconds unless on (instance) hsraft_raft_leader == 0) > 60
        for: 1m
        labels: { severity: page }
        annotations: { summary: "more than a minute of writes is in no backup", runbook: "backup-and-disaster.md#now-and-then" }
      - alert: HsraftBackupFailing
        expr: max(hsraft_backup_failing) > 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "the last attempt to archive failed", runbook: "backup-and-disaster.md#now-and-then" }
      - alert: HsraftBackupFullOld
        expr: max(hsraft_backup_full_age_seconds unless on (instance) hsraft_raft_leader == 0) > 7200
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "the newest full backup is older than two hours", runbook: "backup-and-disaster.md#now-and-then" }
      - alert: HsraftBackupUntried
        expr: max(hsraft_backup_verified_age_seconds unless on (instance) hsraft_raft_leader == 0) > 8 * 86400
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "no backup was restored on trial for a week", runbook: "backup-and-disaster.md#now-and-then" }
      - alert: HsraftBackupTrialFailed
        expr: max(hsraft_backup_trial_failed) > 0
        labels: { severity: page }
        annotations: { summary: "a backup could not be restored on trial", runbook: "backup-and-disaster.md#now-and-then" }
  - name: hsraft-integrity
    rules:
      - alert: HsraftStatesDiffer
        expr: max(hsraft_state_hash_mismatches) > 0
        labels: { severity: page }
        annotations: { summary: "members came to different states", runbook: "backup-and-disaster.md#states-differ" }
      # The member says so in one last scrape and exits. The alert ends when it is replaced or removed.
      - alert: HsraftQuarantined
        expr: last_over_time(hsraft_quarantined[1d]) > 0 and on (instance) up{job="hsraft"}
        labels: { severity: page }
        annotations: { summary: "a member stopped because its disk or state is wrong", runbook: "backup-and-disaster.md#a-member-is-quarantined" }
      - alert: HsraftDiskShort
        expr: max(hsraft_disk_short) > 0
        labels: { severity: page }
        annotations: { summary: "a disk is almost full; that member takes no changes", runbook: "backup-and-disaster.md#a-disk-is-full" }
      - alert: HsraftDiskFilling
        expr: predict_linear(hsraft_disk_free_bytes[6h], 86400) < 268435456
        for: 30m
        labels: { severity: warning }
        annotations: { summary: "a disk will be full within a day", runbook: "backup-and-disaster.md#a-disk-is-full" }
      - alert: HsraftNotScrubbed
        expr: hsraft_scrub_timestamp_seconds > 0 and time() - hsraft_scrub_timestamp_seconds > 9 * 86400
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "a disk was not read through for nine days", runbook: "backup-and-disaster.md#a-member-is-quarantined" }
