apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "name" . }}-init
  labels: {{- include "labels" . | nindent 4 }}
data:
  # The role of the exporter and of the writer's label.
  00-monitor.sql: |
    \getenv password MONITOR_PASSWORD
    CREATE ROLE quorum_monitor LOGIN PASSWORD :'password' IN ROLE pg_monitor;
  {{- with .Values.initScripts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
