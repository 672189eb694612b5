{{- /* An upgrade keeps their values.  They outlive the release, as the volumes do. */}}
{{- $name := include "name" . }}
{{- if not .Values.existingSecret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  {{- range list "postgres-password" "peer-password" "monitor-password" }}
  {{ . }}: {{ get $old . | default (randAlphaNum 32 | b64enc) | quote }}
  {{- end }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-tls
  labels: {{- include "labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (print $name "-tls")).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $names := list (printf "*.%s-nodes.%s" $name (include "domain" .)) }}
  {{- range $service := list (print $name "-writer") (print $name "-readers") }}
  {{- $qualified := print $service "." $.Release.Namespace }}
  {{- $names = concat $names (list $service $qualified (print $qualified ".svc")) }}
  {{- $names = append $names (print $service "." (include "domain" $)) }}
  {{- end }}
  {{- $authority := genCA (print $name " CA") 3650 }}
  {{- $certificate := genSignedCert $name nil $names 3650 $authority }}
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
