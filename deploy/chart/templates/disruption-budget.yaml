apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "pg-quorum.name" . }}
  {{- include "pg-quorum.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "pg-quorum.selector" . | nindent 6 }}
