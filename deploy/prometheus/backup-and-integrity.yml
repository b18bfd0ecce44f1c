# Prometheus rules for backups, disks and data integrity. Runbook links are relative to docs/.
groups:
  - name: hsraft-backup
    rules:
      - alert: HsraftNoBackup
        expr: max(hsraft_backup_rpo_seconds) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has no backup"
          runbook: "incidents/alerts.md#hsraftnobackup"
      - alert: HsraftBackupBehind
        expr: max(hsraft_backup_rpo_seconds unless on (instance) hsraft_raft_leader == 0) > 60
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Writes older than one minute are missing from the backup"
          runbook: "incidents/alerts.md#hsraftbackupbehind"
      - alert: HsraftBackupFailing
        expr: max(hsraft_backup_failing) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The last backup attempt failed"
          runbook: "incidents/alerts.md#hsraftbackupfailing"
      - alert: HsraftBackupFullOld
        expr: max(hsraft_backup_full_age_seconds unless on (instance) hsraft_raft_leader == 0) > 7200
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The newest full backup is older than two hours"
          runbook: "incidents/alerts.md#hsraftbackupfullold"
      - alert: HsraftBackupUntried
        expr: max(hsraft_backup_verified_age_seconds unless on (instance) hsraft_raft_leader == 0) > 8 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "No test restore of a backup has succeeded for 8 days"
          runbook: "incidents/alerts.md#hsraftbackupuntried"
      - alert: HsraftBackupTrialFailed
        expr: max(hsraft_backup_trial_failed) > 0
        labels: { severity: page }
        annotations:
          summary: "The last test restore of a backup failed"
          runbook: "incidents/alerts.md#hsraftbackuptrialfailed"
  - name: hsraft-integrity
    rules:
      - alert: HsraftStatesDiffer
        expr: max(hsraft_state_hash_mismatches) > 0
        labels: { severity: page }
        annotations:
          summary: "The state hashes of the members differ"
          runbook: "incidents/alerts.md#hsraftstatesdiffer"
      # The member reports this in one last scrape and exits. The alert resolves when the member is replaced or removed.
      - alert: HsraftQuarantined
        expr: last_over_time(hsraft_quarantined[1d]) > 0 and on (instance) up{job="hsraft"}
        labels: { severity: page }
        annotations:
          summary: "A member is quarantined because its data is damaged or inconsistent"
          runbook: "incidents/alerts.md#hsraftquarantined"
      - alert: HsraftDiskShort
        expr: max(hsraft_disk_short) > 0
        labels: { severity: page }
        annotations:
          summary: "The disk of a member is almost full"
          runbook: "incidents/alerts.md#hsraftdiskshort"
      - alert: HsraftDiskFilling
        expr: predict_linear(hsraft_disk_free_bytes[6h], 86400) < 268435456
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The disk of a member is predicted to be full within a day"
          runbook: "incidents/alerts.md#hsraftdiskfilling"
      - alert: HsraftNotScrubbed
        expr: hsraft_scrub_timestamp_seconds > 0 and time() - hsraft_scrub_timestamp_seconds > 9 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A member has not completed a disk integrity check for 9 days"
          runbook: "incidents/alerts.md#hsraftnotscrubbed"
