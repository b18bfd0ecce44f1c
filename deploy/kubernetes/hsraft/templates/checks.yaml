{{- /* Refuses values that cannot work. Renders nothing. */}}
{{- $name := include "name" . }}
{{- $expose := .Values.relays.expose }}
{{- $replicas := int .Values.replicas }}
{{- if and (not .Values.tls.enabled) (ne $expose "None") }}
{{- fail "relays need TLS: with tls.enabled=false, set relays.expose=None and list external relays in config.derp.urls" }}
{{- end }}
{{- if and .Values.clients.preferQuorum (ne .Values.clients.type "ClusterIP") }}
{{- fail "clients.preferQuorum needs an Ingress that falls back when no pod has a quorum: set clients.type=ClusterIP" }}
{{- end }}
{{- if and .Values.clients.nodePort (eq .Values.clients.type "ClusterIP") }}
{{- fail "clients.nodePort needs clients.type=NodePort or LoadBalancer" }}
{{- end }}
{{- if and (eq $expose "LoadBalancer") (or .Values.relays.separateStun .Values.relays.addresses) }}
{{- if lt (len (.Values.relays.addresses | default list)) $replicas }}
{{- fail (printf "relays.addresses needs %d addresses, one for each member; with relays.separateStun its two Services share it" $replicas) }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
{{- if regexMatch "^/(etc|var/lib)/hsraft(/|$)" .mountPath }}
{{- fail (printf "extraVolumeMounts: %s is inside a volume of the chart; mount it elsewhere" .mountPath) }}
{{- end }}
{{- end }}
{{- $restore := .Values.restore | default dict }}
{{- $hasLocation := or (dig "cluster" "backup_url" "" .Values.config) (dig "cluster" "backup_dir" "" .Values.config) .Values.secretEnv .Values.extraEnv }}
{{- if and $restore.enabled (not (or $restore.from $hasLocation)) }}
{{- fail "restore.enabled needs backups: set config.cluster.backup_url, config.cluster.backup_dir or restore.from" }}
{{- end }}

{{- /* Kubernetes only switches pods off, and the cluster goes on counting their votes. That a member has left shows
in the last lines of its container's log, which are part of the pod's status. */}}
{{- $running := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int }}
{{- $voting := list }}
{{- range untilStep $replicas $running 1 }}
{{- $pod := printf "%s-%d" $name . }}
{{- $status := dig "status" "containerStatuses" list (lookup "v1" "Pod" $.Release.Namespace $pod) | toJson }}
{{- if not (regexMatch "this member was removed from the cluster|HSR-30(17|21)" $status) }}
{{- $voting = prepend $voting $pod }}
{{- end }}
{{- end }}
{{- if $voting }}
{{- fail (printf "replicas=%d would stop members that still vote, which can cost the quorum. First run `hsraft member leave --force` in each of: %s" $replicas (join ", " $voting)) }}
{{- end }}
