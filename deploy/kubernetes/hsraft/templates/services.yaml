{{- $name := include "name" . }}
{{- $port := (.Values.tls.enabled | ternary 443 80) }}
# Members among themselves, also while they start; and Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "labels" . | nindent 4 }}
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - { name: members, port: 7443, targetPort: members }
    - { name: joining, port: 7444, targetPort: joining }
    - { name: metrics, port: 9090, targetPort: metrics }
---
# Clients log in here, at any member that serves them.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
  {{- with .Values.clients.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.clients.type }}
  {{- if ne .Values.clients.type "ClusterIP" }}
  # Members see clients' own addresses, and limit each by itself.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - { name: clients, port: {{ $port }}, targetPort: clients }
{{- if .Values.clients.preferQuorum }}
---
# What an Ingress falls back to when no member has a quorum.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-any
  labels: {{- include "labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - { name: clients, port: {{ $port }}, targetPort: clients }
{{- end }}
{{- if eq .Values.relays.expose "LoadBalancer" }}
{{- range until (int .Values.replicas) }}
---
# The relay of one member. STUN tells clients their own address, so nothing on the way may change it.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-relay-{{ . }}
  labels: {{- include "labels" $ | nindent 4 }}
  annotations:
    external-dns.alpha.kubernetes.io/hostname: {{ $name }}-{{ . }}.{{ include "host" $ }}
    {{- with $.Values.relays.annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  {{- if $.Values.clients.preferQuorum }}
  # A relay needs no quorum.
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ . }}
  ports:
    - { name: derp, port: 443, targetPort: clients }
    - { name: stun, port: 3478, targetPort: stun, protocol: UDP }
{{- end }}
{{- end }}
