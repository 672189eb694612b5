{{- $name := include "name" . -}}
# The pods' own names, which they need in order to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - {name: postgresql, port: 5432}
    {{- if .Values.metrics.enabled }}
    - {name: metrics, port: 9187}
    {{- end }}
---
# The label alone decides, because the readiness probe would notice a new writer only seconds later.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-writer
  labels: {{- include "labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "selector" . | nindent 4 }}
    pg-quorum/writer: "true"
  ports:
    - {name: postgresql, port: 5432}
---
# All nodes that have a quorum and are not behind, including the writer.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-readers
  labels: {{- include "labels" . | nindent 4 }}
spec:
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - {name: postgresql, port: 5432}
