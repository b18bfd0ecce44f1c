{{/* One release, one cluster: hsraft, or <release>-hsraft. */}}
{{- define "name" -}}
{{ if contains "hsraft" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-hsraft{{ end }}
{{- end }}

{{- define "selector" -}}
app.kubernetes.io/name: hsraft
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "labels" -}}
{{ include "selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "host" -}}
{{ (urlParse (required "serverUrl is missing: set the URL that clients connect to, for example --set serverUrl=https://hs.example.com" .Values.serverUrl)).hostname }}
{{- end }}

{{- define "image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- define "serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{ $account.name | default (empty $account.create | ternary "" (include "name" .)) }}
{{- end }}

{{/* A sibling of the server's name: nodes' names must not hide it. */}}
{{- define "baseDomain" -}}
{{- $host := include "host" . -}}
{{- $above := rest (splitList "." $host) -}}
{{ .Values.baseDomain | default (printf "tailnet.%s" (gt (len $above) 1 | ternary (join "." $above) $host)) }}
{{- end }}

{{/* The names clients call relays by. */}}
{{- define "relayNames" -}}
{{- if eq .Values.relays.expose "LoadBalancer" }}
{{- range until (int .Values.replicas) }}
- {{ include "name" $ }}-{{ . }}.{{ include "host" $ }}
{{- end }}
{{- end }}
{{- end }}

{{- define "config" -}}
{{- $cluster := dict "timing" "cautious" -}}
{{- $config := dict "server_url" .Values.serverUrl "listen_addr" ":8443" "metrics_listen_addr" ":9090" "cluster" $cluster -}}
{{- $_ := set $config "dns" (dict "base_domain" (include "baseDomain" .)) -}}
{{- if .Values.tls.enabled -}}
{{- $_ := set $config "tls_cert_path" "tls/tls.crt" -}}
{{- $_ := set $config "tls_key_path" "tls/tls.key" -}}
{{- end -}}
{{- if ne .Values.relays.expose "None" -}}
{{- $_ := set $config "derp" (dict "server" (dict "enabled" true "stun_listen_addr" ":3478")) -}}
{{- end -}}
{{ toYaml (mergeOverwrite $config (deepCopy .Values.config)) }}
{{- end }}
