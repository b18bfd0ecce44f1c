{{- $name := include "name" . }}
{{- $expose := .Values.relays.expose }}
{{- if and (not .Values.tls.enabled) (ne $expose "None") }}
{{- fail "relays speak TLS themselves: with tls.enabled=false say relays.expose=None, and name other relays in config.derp.urls" }}
{{- end }}
{{- if and .Values.clients.preferQuorum (ne .Values.clients.type "ClusterIP") }}
{{- fail "clients.preferQuorum needs an Ingress that falls back when no pod has a quorum: set clients.type=ClusterIP" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-members
  # All start at once: founding waits until all have confirmed that their volumes are empty. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "selector" . | nindent 8 }}
      annotations:
        hsraft/config: {{ include "config" . | sha256sum }}
    spec:
      automountServiceAccountToken: false
      # Variables of the Services would look like hsraft's own.
      enableServiceLinks: false
      # 100 s until it is this member's turn, and 20 s to send clients elsewhere.
      terminationGracePeriodSeconds: 130
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread "Required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "selector" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "selector" . | nindent 14 }}
      containers:
        - name: hsraft
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: HSRAFT_CLUSTER_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: HSRAFT_MEMBERS, value: /etc/hsraft/members }
            {{- if eq $expose "LoadBalancer" }}
            - { name: HSRAFT_CLUSTER_CLIENT_URL, value: "https://$(HSRAFT_CLUSTER_NAME).{{ include "host" . }}" }
            {{- else if eq $expose "HostPort" }}
            - { name: HSRAFT_CLUSTER_DERP_PORT, value: "8443" }
            - name: HSRAFT_DERP_SERVER_IPV4
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            {{- end }}
          {{- with .Values.secretEnv }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
          ports:
            - { name: clients, containerPort: 8443{{ if eq $expose "HostPort" }}, hostPort: 8443{{ end }} }
            - { name: members, containerPort: 7443 }
            - { name: joining, containerPort: 7444 }
            - { name: metrics, containerPort: 9090 }
            {{- if ne $expose "None" }}
            - { name: stun, containerPort: 3478, protocol: UDP{{ if eq $expose "HostPort" }}, hostPort: 3478{{ end }} }
            {{- end }}
          # A member may wait for the others as long as it takes; restarting it would not help.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            failureThreshold: 43200
          # Fails when the engine is dead; without a majority or with a full disk a member lives.
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          # Whether clients are served: not while it is drained or far behind. mode=client also passes without a quorum.
          readinessProbe:
            httpGet: { path: "/readyz?mode={{ ternary "quorum" "client" (not (empty .Values.clients.preferQuorum)) }}", port: metrics }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            # Members leave one after the other, and only while all others are there.
            preStop:
              exec: { command: [member, stop, 100s] }
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/hsraft }
            - { name: config, mountPath: /etc/hsraft, readOnly: true }
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: { name: {{ $name }} }
              - secret:
                  name: {{ .Values.joinSecret | default (printf "%s-join" $name) }}
                  items: [{ key: join.pem, path: join/join.pem }]
              {{- if .Values.tls.enabled }}
              - secret:
                  name: {{ .Values.tls.secretName }}
                  items: [{ key: tls.crt, path: tls/tls.crt }, { key: tls.key, path: tls/tls.key }]
              {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
---
# Whoever empties nodes takes one member at a time, so the others keep their majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "selector" . | nindent 6 }}
---
# The members' own ports are for members.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: members }, { port: joining }]
      from:
        - podSelector:
            matchLabels: {{- include "selector" . | nindent 14 }}
    - ports: [{ port: clients }, { port: metrics }, { port: 3478, protocol: UDP }]
