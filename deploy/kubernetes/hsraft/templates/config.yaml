{{- $name := include "name" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
data:
  config.yaml: |
    {{- include "config" . | nindent 4 }}
  # The first member creates the cluster if all volumes are empty. Running members pick up changes to this list.
  members: |
    {{- range until (int .Values.replicas) }}
    {{ $name }}-{{ . }}.{{ $name }}-members:7443
    {{- end }}
{{- if not .Values.joinSecret }}
{{- $known := lookup "v1" "Secret" .Release.Namespace (printf "%s-join" $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-join
  labels: {{- include "labels" . | nindent 4 }}
type: Opaque
data:
  {{- if $known }}
  join.pem: {{ index $known.data "join.pem" }}
  {{- else }}
  {{- $made := genSelfSignedCert "hsraft" nil nil 36500 }}
  join.pem: {{ printf "%s%s" $made.Key $made.Cert | b64enc }}
  {{- end }}
{{- end }}
{{- if and .Values.tls.issuer .Values.tls.enabled }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ .Values.tls.secretName }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  secretName: {{ .Values.tls.secretName }}
  issuerRef: { name: {{ .Values.tls.issuer }}, kind: {{ .Values.tls.issuerKind }} }
  dnsNames:
    - {{ include "host" . }}
    {{- with include "relayNames" . | trim }}
    {{- . | nindent 4 }}
    {{- end }}
{{- end }}
