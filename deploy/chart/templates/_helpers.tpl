{{- /*
The names of these templates have a prefix, because a chart shares them with its dependencies.

"helm upgrade --reuse-values" supplies no defaults for values that the installed chart did not have.
So the templates read those in parentheses, as in (.Values.backup).enabled, which tolerates their absence.
*/}}

{{- /* The length leaves room for the suffixes of Services, and of the label of a pod's revision. */}}
{{- define "pg-quorum.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if gt (len $name) 50 }}{{ fail "the release's name, or fullnameOverride, may have 50 characters" }}{{ end }}
{{- $name }}
{{- end }}

{{- /*
A chart from "helm create" gives its own account the release's name, if that contains the chart's name.
As its dependency, this chart then uses another.
*/}}
{{- define "pg-quorum.serviceAccount" -}}
{{- $name := include "pg-quorum.name" . }}
{{- $path := splitList "/" .Template.BasePath }}
{{- if and (gt (len $path) 2) (eq $name .Release.Name) (contains (first $path) $name) }}
{{- $name = print $name "-" (lower .Chart.Name | replace "_" "-") }}
{{- end }}
{{- (.Values.serviceAccount).name | default $name }}
{{- end }}

{{- define "pg-quorum.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "pg-quorum.labels" -}}
{{ include "pg-quorum.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- /* What the metadata of every object have, after its name. */}}
{{- define "pg-quorum.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "pg-quorum.labels" . | nindent 2 }}
{{- end }}

{{- define "pg-quorum.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- /* The host names of the first pods, with commas.  Takes the root and their number. */}}
{{- define "pg-quorum.hosts" -}}
{{- $root := first . }}
{{- $name := include "pg-quorum.name" $root }}
{{- range until (int (last .)) }}
{{- if . }},{{ end }}{{ $name }}-{{ . }}.{{ $name }}-nodes.{{ include "pg-quorum.domain" $root }}
{{- end }}
{{- end }}

{{- /* The source of a variable.  Takes the root and a key of the Secret. */}}
{{- define "pg-quorum.password" -}}
{{- $root := first . -}}
{secretKeyRef: {name: {{ $root.Values.existingSecret | default (include "pg-quorum.name" $root) }}, key: {{ last . }}}}
{{- end }}

{{- define "pg-quorum.container" -}}
image: {{ required "set image to your build of deploy/Dockerfile" .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* Who this node and its peers are, and how it logs in to them. */}}
{{- define "pg-quorum.peerVariables" -}}
- {name: QUORUM_PASSWORD, valueFrom: {{ include "pg-quorum.password" (list . "peer-password") }}}
- {name: QUORUM_HOST, value: "$(QUORUM_NAME).{{ include "pg-quorum.name" . }}-nodes.{{ include "pg-quorum.domain" . }}"}
- {name: QUORUM_PEERS, value: {{ include "pg-quorum.hosts" (list . .Values.replicas) | quote }}}
{{- if .Values.tls.enabled }}
- {name: QUORUM_TLS, value: sslmode=verify-full sslrootcert=/etc/pg_tls/ca.crt}
{{- end }}
{{- end }}

{{- /* For each container that has the data directory. */}}
{{- define "pg-quorum.dataVariables" -}}
- {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
- {name: POSTGRES_DB, value: {{ quote .Values.database }}}
- {name: QUORUM_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
{{- if or (.Values.backup).enabled (.Values.restore).enabled }}
{{- range $option, $value := include "pg-quorum.pgbackrestOptions" . | fromJson }}
- {name: PGBACKREST_{{ upper $option | replace "-" "_" }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
{{- end }}

{{- define "pg-quorum.dataMounts" -}}
- {name: data, mountPath: /var/lib/postgresql/data}
- {name: socket, mountPath: /var/run/postgresql}
- {name: tmp, mountPath: /tmp}
{{- if .Values.tls.enabled }}
- {name: tls, mountPath: /etc/pg_tls, readOnly: true}
{{- end }}
{{- if and (or (.Values.backup).enabled (.Values.restore).enabled) (.Values.backup).existingSecret }}
- {name: backup, mountPath: /etc/pg_backup, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "pg-quorum.extraVariables" -}}
{{- with .Values.extraEnv }}{{ toYaml . }}{{ end }}
{{- end }}

{{- define "pg-quorum.pgbackrestOptions" -}}
{{- $backup := .Values.backup | default dict }}
{{- $options := dict "repo1-type" "s3" "repo1-retention-full-type" "time"
    "repo1-path" ($backup.path | default (printf "/%s/%s" .Release.Namespace (include "pg-quorum.name" .)))
    "repo1-retention-full" (required "set backup.retentionDays" $backup.retentionDays | int | toString)
    "repo1-s3-uri-style" (($backup.s3).uriStyle | default "host") }}
{{- range list "bucket" "endpoint" "region" }}
{{- $value := get ($backup.s3 | default dict) . | required (print "set backup.s3." .) }}
{{- $_ := set $options (print "repo1-s3-" .) $value }}
{{- end }}
{{- range $option, $value := $backup.options }}
{{- if kindIs "bool" $value }}{{ $value = ternary "y" "n" $value }}{{ end }}
{{- $_ := set $options $option (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- if not (or $backup.existingSecret (hasKey $options "repo1-s3-key-type")) }}
{{- fail "set backup.existingSecret, or repo1-s3-key-type in backup.options" }}
{{- end }}
{{- toJson $options }}
{{- end }}
