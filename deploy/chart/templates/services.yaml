{{- $name := include "pg-quorum.name" . -}}
# The pods' own names, which they need in order to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  {{- include "pg-quorum.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "pg-quorum.selector" . | nindent 4 }}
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
  {{- include "pg-quorum.metadata" . | nindent 2 }}
  {{- with (.Values.service).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  {{- with (.Values.service).loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    {{- include "pg-quorum.selector" . | nindent 4 }}
    pg-quorum/writer: "true"
  ports:
    - {name: postgresql, port: 5432}
---
# All nodes that have a quorum and are not behind, including the writer.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-readers
  {{- include "pg-quorum.metadata" . | nindent 2 }}
  {{- with (.Values.readerService).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- with (.Values.readerService).type }}
  type: {{ . }}
  {{- end }}
  {{- with (.Values.readerService).loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "pg-quorum.selector" . | nindent 4 }}
  ports:
    - {name: postgresql, port: 5432}
