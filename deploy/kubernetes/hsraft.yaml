# hsraft without Helm. Written by render.sh from chart 5c44cdbd5d0a02d9; change the chart, or a copy of this.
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
  # The first creates the cluster, once the volumes of all are empty. Running members read a changed list by themselves.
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
# Tells the readiness probe and the preStop hook, through DNS, which pods are ready.
apiVersion: v1
kind: Service
metadata:
  name: hsraft-ready
  labels:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: hsraft
    app.kubernetes.io/instance: hsraft
  ports:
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
  # A relay needs no quorum, and goes on while its pod waits for its turn to stop.
  publishNotReadyAddresses: true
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
  # A relay needs no quorum, and goes on while its pod waits for its turn to stop.
  publishNotReadyAddresses: true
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
  # A relay needs no quorum, and goes on while its pod waits for its turn to stop.
  publishNotReadyAddresses: true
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
  # All start at once: the cluster is created only when all have confirmed that their volumes are empty. Updates still go one by one.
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
        # Here and not in the ConfigMap, so that a pod keeps its scripts through an upgrade or a rollback.
        hsraft/ready.sh: |
          #!/bin/sh
          # The readiness probe: ready.sh QUORUM. A member that is cut off from a working cluster is not ready, so that the disruption
          # budget counts it. If no member has a quorum they stay ready, because clients must still be served.
          set -u
          since=${RUN_DIR:-/dev/shm}/hsraft-cut-off-since
          
          ready() {
              rm -f "$since"
              exit 0
          }
          not_ready() {
              echo "$*"
              exit 1
          }
          status() { # HOST MODE: the HTTP status, or nothing
              # Not wget -T, which crashes in the BusyBox of Debian 12.
              timeout 2 wget -Y off -S -O /dev/null "http://$1:9090/readyz?mode=$2" 2>&1 | awk '$1 ~ /^HTTP/ { print $2; exit }'
          }
          
          [ "$(status 127.0.0.1 quorum)" != 200 ] || ready
          [ "$(status 127.0.0.1 client)" = 200 ] || not_ready "the member serves no clients; see /readyz?mode=client"
          
          # DNS lists the pods that Kubernetes considers ready. Without an answer the list is empty, and this pod stays ready.
          others=$(timeout 3 nslookup "$(hostname -d | sed 's/-members\./-ready./')." 2>/dev/null |
              awk '/^Name:/ { getline; print $2 }' | grep -vxF "$POD_IP")
          replies=$(for address in $others; do
              case $address in *:*) address="[$address]" ;; esac
              echo "status=$(status "$address" quorum)" &
          done)
          case $replies in *status=200*) not_ready "the member is cut off: another one has a quorum" ;; esac
          [ "$(echo "$replies" | grep -cx status=)" -ge "$1" ] || ready
          
          # Enough pods for a quorum are ready, but none replies. They may be dead, which takes up to 80 s to show in DNS. Or all are cut
          # off from each other: then the first to give way must be seen by the next (DNS caches for 30 s), so that the rest stay ready.
          [ -s "$since" ] || date +%s >"$since" || exit 0
          [ $(($(date +%s) - $(cat "$since"))) -lt $((90 + 40 * ${HSRAFT_CLUSTER_NAME##*-})) ] ||
              not_ready "the member is cut off: a quorum of other pods is ready, and none of them replies"
        hsraft/stop.sh: |
          #!/bin/sh
          # The preStop hook: stop.sh SPAN. Waits up to SPAN until the quorum holds without this member, unless all pods are being removed.
          set -u
          # Kubernetes keeps no output of a hook, so it goes to the container's log.
          log=${LOG:-/proc/1/fd/2}
          [ -w "$log" ] || log=/dev/null
          members=$(hostname -d)
          
          # Only a definite answer counts: an outage of DNS must not end the wait.
          has_no_pods() { timeout 3 nslookup "$1." 2>&1 | grep -q NXDOMAIN; }
          
          # Returns when no pod is going to come back, and says why. Terminating pods are not ready.
          until_all_are_removed() {
              last_ready=$(date +%s)
              while sleep 2; do
                  if has_no_pods "$members"; then
                      echo "hsraft: stopping without waiting: the Service $members was deleted"
                      return
                  elif ! has_no_pods "$(echo "$members" | sed 's/-members\./-ready./')"; then
                      last_ready=$(date +%s)
                  elif [ $(($(date +%s) - last_ready)) -ge 90 ]; then
                      echo "hsraft: stopping without waiting: no pod has been ready for 90 s"
                      return
                  fi
              done
          }
          
          trap 'exit 0' USR1
          { until_all_are_removed && kill -USR1 $$; } >>"$log" 2>&1 &
          watcher=$!
          member stop "$1" >>"$log" 2>&1 &
          wait $!
          status=$?
          kill "$watcher"
          [ $status = 0 ] || echo "hsraft: member stop failed (exit $status); the pod stops anyway, and may take the quorum with it" | tee -a "$log" >&2
          exit $status
    spec:
      automountServiceAccountToken: false
      # Variables of the Services would look like hsraft's own.
      enableServiceLinks: false
      # The longest wait for this member's turn, and 30 s to send clients elsewhere.
      terminationGracePeriodSeconds: 1800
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
          image: "hsraft:0.2.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: HSRAFT_CLUSTER_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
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
            # A dead engine does not wait for its turn.
            terminationGracePeriodSeconds: 30
          # Not while the member is drained, far behind or cut off.
          readinessProbe:
            exec: { command: [sh, /etc/hsraft/ready.sh, "2"] }
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 2
          lifecycle:
            # A member stops only when the quorum holds without it.
            preStop:
              exec: { command: [sh, /etc/hsraft/stop.sh, 1770s] }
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
              - downwardAPI:
                  items:
                    - { path: ready.sh, fieldRef: { fieldPath: "metadata.annotations['hsraft/ready.sh']" } }
                    - { path: stop.sh, fieldRef: { fieldPath: "metadata.annotations['hsraft/stop.sh']" } }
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
