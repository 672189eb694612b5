apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pg-quorum.name" . }}-init
  {{- include "pg-quorum.metadata" . | nindent 2 }}
data:
  {{- if (.Values.application).user }}
  00-application.sql: |
    \getenv user APPLICATION_USER
    \getenv password APPLICATION_PASSWORD
    CREATE ROLE :"user" LOGIN PASSWORD :'password';
    ALTER DATABASE :"DBNAME" OWNER TO :"user";
  {{- end }}
  # The role of the other containers.  They use the socket, so only clients outside the pod need its password.
  00-monitor.sql: |
    \getenv password MONITOR_PASSWORD
    CREATE ROLE quorum_monitor LOGIN PASSWORD :'password' IN ROLE pg_monitor;
  {{- with .Values.initScripts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
