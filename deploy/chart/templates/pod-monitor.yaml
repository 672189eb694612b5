{{- if (.Values.metrics.podMonitor).enabled }}
{{- if not .Values.metrics.enabled }}{{ fail "metrics.podMonitor needs metrics.enabled" }}{{ end }}
{{- $monitor := .Values.metrics.podMonitor -}}
# All pods of a PodMonitor are one job, as monitoring/alarms.yaml expects of a cluster.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "pg-quorum.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "pg-quorum.labels" . | fromYaml) ($monitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "pg-quorum.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      {{- with $monitor.interval }}
      interval: {{ quote . }}
      {{- end }}
{{- end }}
