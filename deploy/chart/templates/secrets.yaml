{{- /* An upgrade keeps their values.  They outlive the release, as the volumes do. */}}
{{- $name := include "pg-quorum.name" . }}
{{- $needsCertificate := and .Values.tls.enabled (not .Values.tls.existingSecret) }}

{{- /*
Without access to the API, a Secret that exists looks like one that does not.  A list tells the two apart,
because with access even an empty one has its kind.  Helm itself needs the privilege to list Secrets.
*/}}
{{- if and (or (not .Values.existingSecret) $needsCertificate) (not (lookup "v1" "Secret" .Release.Namespace "")) }}
{{- fail (print "without access to the cluster, as under \"helm template\", each rendering would have new secrets. "
    "Set existingSecret and tls.existingSecret, or use \"helm install\" or --dry-run=server") }}
{{- end }}

{{- if not .Values.existingSecret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "pg-quorum.metadata" . | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  {{- $keys := list "postgres-password" "peer-password" "monitor-password" }}
  {{- if or (.Values.application).user (hasKey $old "application-password") }}
  {{- $keys = append $keys "application-password" }}
  {{- end }}
  {{- range $keys }}
  {{ . }}: {{ get $old . | default (randAlphaNum 32 | b64enc) | quote }}
  {{- end }}
{{- end }}
{{- if $needsCertificate }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-tls
  {{- include "pg-quorum.metadata" . | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (print $name "-tls")).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $names := list (printf "*.%s-nodes.%s" $name (include "pg-quorum.domain" .)) }}
  {{- range $service := list (print $name "-writer") (print $name "-readers") }}
  {{- $qualified := print $service "." $.Release.Namespace }}
  {{- $names = concat $names (list $service $qualified (print $qualified ".svc")) }}
  {{- $names = append $names (print $service "." (include "pg-quorum.domain" $)) }}
  {{- end }}
  {{- $authority := genCA (print $name " CA") 3650 }}
  {{- $certificate := genSignedCert $name nil $names 3650 $authority }}
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
