# Copy to /etc/grafana/provisioning/dashboards.
apiVersion: 1
providers:
  - name: hsraft
    folder: hsraft
    type: file
    # Grafana reloads changed files. To customize a dashboard, save a copy under another name.
    updateIntervalSeconds: 30
    allowUiUpdates: false
    options:
      # For the Chinese dashboards, change en to zh.
      path: /var/lib/grafana/dashboards/hsraft/en
