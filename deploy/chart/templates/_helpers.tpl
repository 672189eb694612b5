{{- /* The length leaves room for the suffixes of Services, and of the label of a pod's revision. */}}
{{- define "name" -}}
{{- if gt (len .Release.Name) 50 }}{{ fail "the release's name may have 50 characters" }}{{ end }}
{{- .Release.Name }}
{{- end }}

{{- define "selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "labels" -}}
{{ include "selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- /* The host names of the first pods, with commas.  Takes the root and their number. */}}
{{- define "hosts" -}}
{{- $root := first . }}
{{- $name := include "name" $root }}
{{- range until (int (last .)) }}
{{- if . }},{{ end }}{{ $name }}-{{ . }}.{{ $name }}-nodes.{{ include "domain" $root }}
{{- end }}
{{- end }}

{{- /* The source of a variable.  Takes the root and a key of the Secret. */}}
{{- define "password" -}}
{{- $root := first . -}}
{secretKeyRef: {name: {{ $root.Values.existingSecret | default (include "name" $root) }}, key: {{ last . }}}}
{{- end }}

{{- define "container" -}}
image: {{ required "set image to your build of deploy/Dockerfile" .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
