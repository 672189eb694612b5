apiVersion: v2
name: pg-quorum
description: PostgreSQL with automatic failover, as one StatefulSet
type: application
version: 1.3.0
appVersion: "1.3"
kubeVersion: ">=1.25.0-0"
