# As tests.yml, for rules that take days to fire; evaluated every minute, they would keep promtool busy for minutes.
rule_files: [backup-and-integrity.yml, cluster.yml, clients.yml]
evaluation_interval: 30m
tests:
  # New programs everywhere, and nobody finished the upgrade for three days.
  - interval: 5m
    input_series:
      - { series: 'hsraft_feature_level_possible{instance="hs1"}', values: "4x288 5x1200" }
      - { series: 'hsraft_feature_level{instance="hs1"}', values: "4x1488" }
    alert_rule_test:
      - { eval_time: 90h, alertname: HsraftUpgradeUnfinished }
      - eval_time: 98h
        alertname: HsraftUpgradeUnfinished
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "All members run the new version, but the upgrade has not been finalized"
              runbook: "incidents/alerts.md#hsraftupgradeunfinished"
  # Papers that end: of a member, of the authority, of clients. Plain HTTP (-1) has none.
  - interval: 5m
    input_series:
      - { series: 'hsraft_member_certificate_seconds_left{instance="hs2"}', values: "691200-300x720" }
      - { series: 'hsraft_authority_seconds_left{instance="hs1"}', values: "7862400-300x720" }
      - { series: 'hsraft_client_certificate_seconds_left{instance="hs1"}', values: "-1x720" }
      - { series: 'hsraft_client_certificate_seconds_left{instance="hs2"}', values: "1296000-300x720" }
      - { series: 'hsraft_certificate_orders_failing{instance="hs1"}', values: "0x108 1x600" }
    alert_rule_test:
      - { eval_time: 24h, alertname: HsraftMemberCertificateEnds }
      - eval_time: 27h
        alertname: HsraftMemberCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "A member certificate was not renewed and expires within 7 days"
              runbook: "incidents/alerts.md#hsraftmembercertificateends"
      - { eval_time: 24h, alertname: HsraftAuthorityEnds }
      - eval_time: 27h
        alertname: HsraftAuthorityEnds
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The cluster CA expires within 90 days"
              runbook: "incidents/alerts.md#hsraftauthorityends"
      - { eval_time: 24h, alertname: HsraftClientCertificateEnds }
      - eval_time: 27h
        alertname: HsraftClientCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The server certificate expires within 14 days"
              runbook: "incidents/alerts.md#hsraftclientcertificateends"
      - { eval_time: 60h, alertname: HsraftClientCertificateEndsNow }
      - { eval_time: 9h, alertname: HsraftCertificateOrderFails }
      - eval_time: 12h
        alertname: HsraftCertificateOrderFails
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "ACME orders for the server certificate are failing"
              runbook: "incidents/alerts.md#hsraftcertificateorderfails"
  # Nobody restored on trial, nobody read the disk through, and it fills by 1 GiB an hour.
  - interval: 5m
    input_series:
      - { series: 'hsraft_backup_verified_age_seconds{instance="hs1"}', values: "0+300x3600" }
      - { series: 'hsraft_scrub_timestamp_seconds{instance="hs1"}', values: "1x3600" }
      - { series: 'hsraft_disk_free_bytes{instance="hs2"}', values: "322122547200-89478485x3480" }
    alert_rule_test:
      - { eval_time: 190h, alertname: HsraftBackupUntried }
      - eval_time: 195h
        alertname: HsraftBackupUntried
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "No test restore of a backup has succeeded for 8 days"
              runbook: "incidents/alerts.md#hsraftbackupuntried"
      - { eval_time: 214h, alertname: HsraftNotScrubbed }
      - eval_time: 219h
        alertname: HsraftNotScrubbed
        exp_alerts:
          - exp_labels: { instance: hs1, severity: warning }
            exp_annotations:
              summary: "A member has not completed a disk integrity check for 9 days"
              runbook: "incidents/alerts.md#hsraftnotscrubbed"
      - { eval_time: 200h, alertname: HsraftDiskFilling }
      - eval_time: 280h
        alertname: HsraftDiskFilling
        exp_alerts:
          - exp_labels: { instance: hs2, severity: warning }
            exp_annotations:
              summary: "The disk of a member is predicted to be full within a day"
              runbook: "incidents/alerts.md#hsraftdiskfilling"
