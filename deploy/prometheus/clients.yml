# Prometheus rules for clients, the API and relays. Runbook links are relative to docs/.
groups:
  - name: hsraft-client-certificates
    rules:
      - alert: HsraftClientCertificateEnds
        expr: min(hsraft_client_certificate_seconds_left >= 0 unless hsraft_client_certificate_seconds_left > hsraft_client_certificate_lifetime_seconds / 4) < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The server certificate expires within 14 days"
          runbook: "incidents/alerts.md#hsraftclientcertificateends"
      - alert: HsraftClientCertificateEndsNow
        expr: min(hsraft_client_certificate_seconds_left >= 0 unless hsraft_client_certificate_seconds_left > hsraft_client_certificate_lifetime_seconds / 8) < 2 * 86400
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The server certificate expires within 2 days or has expired"
          runbook: "incidents/alerts.md#hsraftclientcertificateendsnow"
      - alert: HsraftCertificateOrderFails
        expr: max(hsraft_certificate_orders_failing unless on (instance) hsraft_raft_leader == 0) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "ACME orders for the server certificate are failing"
          runbook: "incidents/alerts.md#hsraftcertificateorderfails"
  - name: hsraft-clients
    rules:
      # A member without a quorum closes the port periodically by design.
      - alert: HsraftClientPortClosed
        expr: hsraft_client_port_open == 0 unless on (instance) hsraft_raft_leader == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The client port of a member is closed"
          runbook: "incidents/alerts.md#hsraftclientportclosed"
      # Detects recurring losses of quorum that are too short for the quorum alerts.
      - alert: HsraftClientsSentAway
        expr: increase(hsraft_clients_sent_away_total[30m]) > 3 unless on () count_over_time(ALERTS{alertname=~"HsraftNoQuorum|HsraftMemberCutOff", alertstate="firing"}[30m])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A member repeatedly loses its quorum and disconnects its clients"
          runbook: "incidents/alerts.md#hsraftclientssentaway"
      - alert: HsraftClientsTurnedAway
        expr: sum(rate(hsraft_client_connections_refused_total[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Client connections are rejected because a connection limit is reached"
          runbook: "incidents/alerts.md#hsraftclientsturnedaway"
      - alert: HsraftHandshakesFail
        expr: sum(rate(hsraft_noise_handshakes_total{result!="ok"}[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Noise handshakes of clients are failing"
          runbook: "incidents/alerts.md#hsrafthandshakesfail"
      - alert: HsraftKeysGuessed
        expr: sum(rate(headscale_api_requests_total{status=~"401|429"}[5m])) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "API requests are repeatedly rejected as unauthorized or rate limited"
          runbook: "incidents/alerts.md#hsraftkeysguessed"
      - alert: HsraftApiFails
        expr: sum(rate(headscale_api_requests_total{status=~"5.."}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The API returns server errors"
          runbook: "incidents/alerts.md#hsraftapifails"
      - alert: HsraftWebhookFails
        expr: sum(increase(hsraft_webhook_failures_total[30m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "Webhook deliveries are failing"
          runbook: "incidents/alerts.md#hsraftwebhookfails"
      - alert: HsraftCertDnsFails
        expr: sum(increase(hsraft_cert_dns_failures_total[30m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "DNS updates for the HTTPS certificates of nodes are failing"
          runbook: "incidents/alerts.md#hsraftcertdnsfails"
      - alert: HsraftTaskPanicked
        expr: sum(increase(hsraft_task_panics_total[30m])) > 0
        labels: { severity: page }
        annotations:
          summary: "A background task panicked; network maps may no longer be updated"
          runbook: "incidents/alerts.md#hsrafttaskpanicked"
      - alert: HsraftPolicyFileDiffers
        expr: max(hsraft_policy_file_differs) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The policy file of a member differs from the active policy"
          runbook: "incidents/alerts.md#hsraftpolicyfilediffers"
      - alert: HsraftRelayWithdrawn
        expr: max(hsraft_members_silent unless on (instance) hsraft_raft_leader == 0) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The relay of an unreachable member was removed from the DERP map"
          runbook: "incidents/alerts.md#hsraftrelaywithdrawn"
      - alert: HsraftRelayHostDown
        expr: min by (name) (hsraft_relay_host_up unless on (instance) hsraft_raft_is_leader == 0) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Relay host {{ $labels.name }} is down"
          runbook: "incidents/alerts.md#hsraftrelayhostdown"
      - alert: HsraftExternalRelayDown
        expr: min by (region) (hsraft_derp_external_up unless on (instance) hsraft_raft_is_leader == 0) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "External DERP region {{ $labels.region }} was removed from the DERP map"
          runbook: "incidents/alerts.md#hsraftexternalrelaydown"
      - alert: HsraftOffboardingFailing
        expr: sum(hsraft_offboarding_users{state=~"failing|overdue"} unless on (instance) hsraft_raft_is_leader == 0) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Users cannot be checked with the identity provider"
          runbook: "incidents/alerts.md#hsraftoffboardingfailing"
      - alert: HsraftOffboardingHeld
        expr: sum(hsraft_offboarding_users{state=~"held|token-lost"} unless on (instance) hsraft_raft_is_leader == 0) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Users keep access that the identity provider no longer confirms"
          runbook: "incidents/alerts.md#hsraftoffboardingheld"
      - alert: HsraftNodeDuplicated
        expr: max by (node_id, node) (max_over_time(hsraft_node_duplicated[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} runs on more than one machine"
          runbook: "incidents/alerts.md#hsraftnodeduplicated"
      - alert: HsraftRouterProbesFail
        expr: sum(increase(hsraft_router_probes_failed_total[30m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "Health probes of routers, service hosts or app connectors are failing"
          runbook: "incidents/alerts.md#hsraftrouterprobesfail"
      - alert: HsraftServiceUnavailable
        expr: max by (name) (hsraft_service_hosts_serving unless on (instance) hsraft_raft_leader == 0) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "No host serves {{ $labels.name }}"
          runbook: "incidents/alerts.md#hsraftserviceunavailable"
      - alert: HsraftRelayRefuses
        expr: sum by (instance) (rate(derp_refused[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A DERP relay is refusing connections"
          runbook: "incidents/alerts.md#hsraftrelayrefuses"
