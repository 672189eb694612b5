apiVersion: v2
name: pg-quorum
description: PostgreSQL with automatic failover, as one StatefulSet
type: application
version: 1.6.0
appVersion: "1.6"
kubeVersion: ">=1.25.0-0"
