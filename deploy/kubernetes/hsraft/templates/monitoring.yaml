{{- if .Values.monitoring.enabled }}
{{- $name := include "name" . }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "selector" . | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: metrics
      interval: 10s
      scrapeTimeout: 5s
      relabelings:
        # The alert rules and dashboards depend on these labels.
        - { targetLabel: job, replacement: hsraft }
        - { sourceLabels: [__meta_kubernetes_pod_name], targetLabel: member }
    # A few series for each node of the tailnet. All members are scraped, and only a leader with a quorum sends them.
    - port: metrics
      path: /metrics/nodes
      params: { only: [leader] }
      interval: 30s
      relabelings:
        - { targetLabel: job, replacement: hsraft-nodes }
      metricRelabelings:
        # The series stay the same when another member leads.
        - { regex: instance|pod, action: labeldrop }
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- range $path, $_ := .Files.Glob "rules/*.yml" }}
    {{- ($.Files.Get $path | fromYaml).groups | toYaml | nindent 4 }}
    {{- end }}
{{- end }}
