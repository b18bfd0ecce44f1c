# Rules for Prometheus about what clients and people meet. Runbooks: deploy/runbooks/clients-and-proxies.md, deploy/runbooks/monitoring.md
groups:
  - name: hsraft-client-certificates
    rules:
      - alert: HsraftClientCertificateEnds
        expr: min(hsraft_client_certificate_seconds_left >= 0) < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "the certificate for clients ends within two weeks", runbook: "monitoring.md#the-certificate-for-clients-ends" }
      - alert: HsraftClientCertificateEndsNow
        expr: min(hsraft_client_certificate_seconds_left >= 0) < 2 * 86400
        for: 5m
        labels: { severity: page }
        annotations: { summary: "the certificate for clients ends within two days, or has ended", runbook: "monitoring.md#the-certificate-for-clients-ends" }
      - alert: HsraftCertificateOrderFails
        expr: max(hsraft_certificate_orders_failing unless on (instance) hsraft_raft_leader == 0) > 0
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "an authority gives no certificate", runbook: "certificates.md#a-certificate-from-an-authority-acme" }
  - name: hsraft-clients
    rules:
      # A member without a quorum closes the port now and then on purpose.
      - alert: HsraftClientPortClosed
        expr: hsraft_client_port_open == 0 unless on (instance) hsraft_raft_leader == 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "a member takes no clients", runbook: "clients-and-proxies.md#when-a-client-does-not-come-back" }
      # For losses of the quorum that are too short for the alerts about it, but keep coming.
      - alert: HsraftClientsSentAway
        expr: increase(hsraft_clients_sent_away_total[30m]) > 3 unless on () count_over_time(ALERTS{alertname=~"HsraftNoQuorum|HsraftMemberCutOff", alertstate="firing"}[30m])
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "a member loses its quorum again and again, and sends its clients away", runbook: "monitoring.md#a-member-is-cut-off" }
      - alert: HsraftClientsTurnedAway
        expr: sum(rate(hsraft_client_connections_refused_total[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "connections are closed at once because of a limit", runbook: "monitoring.md#clients-are-turned-away" }
      - alert: HsraftHandshakesFail
        expr: sum(rate(hsraft_noise_handshakes_total{result!="ok"}[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "clients fail to prove which cluster they mean, or are no clients", runbook: "monitoring.md#clients-are-turned-away" }
      - alert: HsraftKeysGuessed
        expr: sum(rate(headscale_api_requests_total{status=~"401|429"}[5m])) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "API keys are refused again and again", runbook: "monitoring.md#keys-are-guessed" }
      - alert: HsraftApiFails
        expr: sum(rate(headscale_api_requests_total{status=~"5.."}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "the API answers with errors of the server", runbook: "monitoring.md#changes-fail" }
      - alert: HsraftWebhookFails
        expr: sum(increase(hsraft_webhook_failures_total[30m])) > 5
        labels: { severity: warning }
        annotations: { summary: "a receiver of webhooks does not take what it is told", runbook: "nodes.md#webhooks" }
      - alert: HsraftCertDnsFails
        expr: sum(increase(hsraft_cert_dns_failures_total[30m])) > 5
        labels: { severity: warning }
        annotations: { summary: "the DNS server does not take what nodes need for their certificates", runbook: "cert-dns.md#it-does-not-work" }
      - alert: HsraftTaskPanicked
        expr: sum(increase(hsraft_task_panics_total[30m])) > 0
        labels: { severity: page }
        annotations: { summary: "a task stopped by a fault of the program; maps may stand still", runbook: "monitoring.md#a-task-panicked" }
      - alert: HsraftPolicyFileDiffers
        expr: max(hsraft_policy_file_differs) > 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "a member's policy file is not the policy in force", runbook: "policy.md#changing-the-policy" }
      - alert: HsraftRelayWithdrawn
        expr: max(hsraft_members_silent unless on (instance) hsraft_raft_leader == 0) > 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "a silent member's relay was left out of the DERP map", runbook: "monitoring.md#a-relay-is-left-out" }
      - alert: HsraftExternalRelayDown
        expr: min by (region) (hsraft_derp_external_up unless on (instance) hsraft_raft_is_leader == 0) == 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "an external relay of region {{ $labels.region }} was left out of the DERP map", runbook: "monitoring.md#a-relay-is-left-out" }
      - alert: HsraftNodeDuplicated
        expr: max by (node_id, node) (max_over_time(hsraft_node_duplicated[5m])) > 0
        labels: { severity: warning }
        annotations: { summary: "two machines share the state file of node {{ $labels.node }}", runbook: "nodes.md#cloned-machines" }
      - alert: HsraftRouterProbesFail
        expr: sum(increase(hsraft_router_probes_failed_total[30m])) > 5
        labels: { severity: warning }
        annotations: { summary: "subnet routers that have a standby fail their probes", runbook: "monitoring.md#router-probes-fail" }
      - alert: HsraftRelayRefuses
        expr: sum by (instance) (rate(derp_refused[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "a relay turns connections away", runbook: "monitoring.md#a-relay-is-left-out" }
