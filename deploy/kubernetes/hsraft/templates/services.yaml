{{- $name := include "name" . }}
{{- $port := (.Values.tls.enabled | ternary 443 80) }}
# For traffic between members, including those that are still starting, and for Prometheus.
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
# The readiness probe and the preStop hook resolve this name to find the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ready
  labels: {{- include "labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - { name: metrics, port: 9090, targetPort: metrics }
---
# Clients connect to this Service, which forwards to any ready member.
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
  # Preserves the addresses of clients, so that rate limits apply to each client separately.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - { name: clients, port: {{ $port }}, targetPort: clients{{ with .Values.clients.nodePort }}, nodePort: {{ int . }}{{ end }} }
{{- if .Values.clients.preferQuorum }}
---
# The fallback for an Ingress when no member has a quorum.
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
{{- $relays := .Values.relays }}
{{- range $member := until (int .Values.replicas) }}
{{- range $kind := empty $relays.separateStun | ternary (list "relay") (list "relay" "stun") }}
---
# The relay of one member. STUN reports each client's own address, so the source address must be preserved.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $kind }}-{{ $member }}
  labels: {{- include "labels" $ | nindent 4 }}
  {{- $annotations := deepCopy ($relays.annotations | default dict) }}
  {{- if eq $kind "relay" }}
  {{- $annotations = merge $annotations (dict "external-dns.alpha.kubernetes.io/hostname" (printf "%s-%d.%s" $name $member (include "host" $))) }}
  {{- end }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: LoadBalancer
  {{- with $relays.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- if lt $member (len ($relays.addresses | default list)) }}
  loadBalancerIP: {{ index $relays.addresses $member | quote }}
  {{- end }}
  externalTrafficPolicy: Local
  # A relay needs no quorum, and keeps running while its pod waits for its turn to stop.
  publishNotReadyAddresses: true
  selector:
    {{- include "selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $member }}
  ports:
    {{- if eq $kind "relay" }}
    - { name: derp, port: 443, targetPort: clients }
    {{- end }}
    {{- if or (eq $kind "stun") (not $relays.separateStun) }}
    - { name: stun, port: 3478, targetPort: stun, protocol: UDP }
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
