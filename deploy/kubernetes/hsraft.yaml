# hsraft without Helm. Written by render.sh from chart aef7a107f102ff3c; change the chart, or a copy of this.
# README.md says what to put in place of hs.example.com, and which two Secrets come first.
---
# The members' own ports are for members.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hsraft
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hsraft
      app.kubernetes.io/instance: hsraft
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: members }, { port: joining }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: hsraft
              app.kubernetes.io/instance: hsraft
    - ports: [{ port: clients }, { port: metrics }, { port: 3478, protocol: UDP }]

---
# Whoever empties nodes takes one member at a time, so the others keep their majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hsraft
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: hsraft
      app.kubernetes.io/instance: hsraft
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: hsraft
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
data:
  config.yaml: |
    cluster:
      timing: cautious
    derp:
      server:
        enabled: true
        stun_listen_addr: :3478
    dns:
      base_domain: tailnet.example.com
    listen_addr: :8443
    metrics_listen_addr: :9090
    server_url: https://hs.example.com
    tls_cert_path: tls/tls.crt
    tls_key_path: tls/tls.key
  # The first founds the cluster, once the volumes of all are empty. Running members read a changed list by themselves.
  members: |
    hsraft-0.hsraft-members:7443
    hsraft-1.hsraft-members:7443
    hsraft-2.hsraft-members:7443

---
# Members among themselves, also while they start; and Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: hsraft-members
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
  ports:
    - { name: members, port: 7443, targetPort: members }
    - { name: joining, port: 7444, targetPort: joining }
    - { name: metrics, port: 9090, targetPort: metrics }
---
# Clients log in here, at any member that serves them.
apiVersion: v1
kind: Service
metadata:
  name: hsraft
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
spec:
  type: LoadBalancer
  # Members see clients' own addresses, and limit each by itself.
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
  ports:
    - { name: clients, port: 443, targetPort: clients }
---
# The relay of one member. STUN tells clients their own address, so nothing on the way may change it.
apiVersion: v1
kind: Service
metadata:
  name: hsraft-relay-0
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
  annotations:
    external-dns.alpha.kubernetes.io/hostname: hsraft-0.hs.example.com
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
    statefulset.kubernetes.io/pod-name: hsraft-0
  ports:
    - { name: derp, port: 443, targetPort: clients }
    - { name: stun, port: 3478, targetPort: stun, protocol: UDP }
---
# The relay of one member. STUN tells clients their own address, so nothing on the way may change it.
apiVersion: v1
kind: Service
metadata:
  name: hsraft-relay-1
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
  annotations:
    external-dns.alpha.kubernetes.io/hostname: hsraft-1.hs.example.com
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
    statefulset.kubernetes.io/pod-name: hsraft-1
  ports:
    - { name: derp, port: 443, targetPort: clients }
    - { name: stun, port: 3478, targetPort: stun, protocol: UDP }
---
# The relay of one member. STUN tells clients their own address, so nothing on the way may change it.
apiVersion: v1
kind: Service
metadata:
  name: hsraft-relay-2
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
  annotations:
    external-dns.alpha.kubernetes.io/hostname: hsraft-2.hs.example.com
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
    statefulset.kubernetes.io/pod-name: hsraft-2
  ports:
    - { name: derp, port: 443, targetPort: clients }
    - { name: stun, port: 3478, targetPort: stun, protocol: UDP }

---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hsraft
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
spec:
  replicas: 3
  serviceName: hsraft-members
  # All start at once: founding waits until all have confirmed that their volumes are empty. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: hsraft
      app.kubernetes.io/instance: hsraft
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hsraft
        app.kubernetes.io/instance: hsraft
      annotations:
        hsraft/config: 357b4bfcbc1d44b7da5a09732477841a621fe0b57fa0e4cb1c5a6b8f4f4ff946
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
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: hsraft
                  app.kubernetes.io/instance: hsraft
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: hsraft
              app.kubernetes.io/instance: hsraft
      containers:
        - name: hsraft
          image: "hsraft:latest"
          imagePullPolicy: IfNotPresent
          env:
            - name: HSRAFT_CLUSTER_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: HSRAFT_MEMBERS, value: /etc/hsraft/members }
            - { name: HSRAFT_CLUSTER_CLIENT_URL, value: "https://$(HSRAFT_CLUSTER_NAME).hs.example.com" }
          ports:
            - { name: clients, containerPort: 8443 }
            - { name: members, containerPort: 7443 }
            - { name: joining, containerPort: 7444 }
            - { name: metrics, containerPort: 9090 }
            - { name: stun, containerPort: 3478, protocol: UDP }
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
            httpGet: { path: "/readyz?mode=client", port: metrics }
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
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/hsraft }
            - { name: config, mountPath: /etc/hsraft, readOnly: true }
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: { name: hsraft }
              - secret:
                  name: hsraft-join
                  items: [{ key: join.pem, path: join/join.pem }]
              - secret:
                  name: hsraft-tls
                  items: [{ key: tls.crt, path: tls/tls.crt }, { key: tls.key, path: tls/tls.key }]
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: hsraft
          app.kubernetes.io/instance: hsraft
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
