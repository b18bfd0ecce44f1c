{{- $name := include "name" . }}
{{- $expose := .Values.relays.expose }}
{{- /* With --reuse-values, values that an earlier chart did not have are absent, so their defaults are repeated here. */}}
{{- $restore := .Values.restore | default dict }}
{{- $grace := .Values.terminationGracePeriodSeconds | default 1800 | int }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-members
  # All pods start at once, because each must confirm that its volume is empty. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "selector" . | nindent 8 }}
      annotations:
        hsraft/config: {{ include "config" . | sha256sum }}
        # Here and not in the ConfigMap, so that a pod keeps its scripts through an upgrade or a rollback.
        hsraft/ready.sh: |
          {{- .Files.Get "scripts/ready.sh" | trim | nindent 10 }}
        hsraft/stop.sh: |
          {{- .Files.Get "scripts/stop.sh" | trim | nindent 10 }}
    spec:
      {{- with include "serviceAccount" . }}
      serviceAccountName: {{ . }}
      {{- end }}
      automountServiceAccountToken: false
      # The variables for Services (HSRAFT_PORT, …) would be mistaken for settings.
      enableServiceLinks: false
      # The longest wait for this member's turn, plus 30 s to move its clients to other members.
      terminationGracePeriodSeconds: {{ $grace }}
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
          image: {{ include "image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: HSRAFT_CLUSTER_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - { name: HSRAFT_MEMBERS, value: /etc/hsraft/members }
            {{- if eq $expose "LoadBalancer" }}
            - { name: HSRAFT_CLUSTER_CLIENT_URL, value: "https://$(HSRAFT_CLUSTER_NAME).{{ include "host" . }}" }
            {{- else if eq $expose "HostPort" }}
            - { name: HSRAFT_CLUSTER_DERP_PORT, value: "8443" }
            - name: HSRAFT_DERP_SERVER_IPV4
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            {{- end }}
            {{- if $restore.enabled }}
            - { name: HSRAFT_RESTORE, value: "true" }
            {{- range $key, $value := pick $restore "from" "at" "replaces" }}
            {{- if $value }}
            - { name: HSRAFT_RESTORE_{{ upper $key }}, value: {{ quote $value }} }
            {{- end }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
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
          # A new member can wait a long time for the others, and a restart would not help.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            failureThreshold: 43200
          # Fails if the Raft engine has stopped, but not on a lost quorum or a full disk.
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
            # A member that fails this probe does not wait for its turn to stop.
            terminationGracePeriodSeconds: 30
          # Fails while the member is drained, far behind or cut off.
          readinessProbe:
            {{- if .Values.clients.preferQuorum }}
            httpGet: { path: "/readyz?mode=quorum", port: metrics }
            {{- else }}
            exec: { command: [sh, /etc/hsraft/ready.sh, "{{ add1 (div .Values.replicas 2) }}"] }
            {{- end }}
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 2
          lifecycle:
            # A member stops only when the quorum holds without it.
            preStop:
              exec: { command: [sh, /etc/hsraft/stop.sh, {{ sub $grace 30 }}s] }
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/hsraft }
            - { name: config, mountPath: /etc/hsraft, readOnly: true }
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: { name: {{ $name }} }
              - downwardAPI:
                  items:
                    - { path: ready.sh, fieldRef: { fieldPath: "metadata.annotations['hsraft/ready.sh']" } }
                    - { path: stop.sh, fieldRef: { fieldPath: "metadata.annotations['hsraft/stop.sh']" } }
              - secret:
                  name: {{ .Values.joinSecret | default (printf "%s-join" $name) }}
                  items: [{ key: join.pem, path: join/join.pem }]
              {{- if .Values.tls.enabled }}
              - secret:
                  name: {{ .Values.tls.secretName }}
                  items: [{ key: tls.crt, path: tls/tls.crt }, { key: tls.key, path: tls/tls.key }]
              {{- end }}
              {{- if $restore.enabled }}
              # Optional, so that pods still start after the Secret was deleted.
              - secret:
                  name: {{ $restore.secretName | default "hsraft-recovery-key" }}
                  optional: true
                  items: [{ key: recovery-key, path: restore/recovery-key }]
              {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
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
# Draining Kubernetes nodes evicts one member at a time, so the others keep their quorum.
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
# Only members can connect to the peer ports.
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
