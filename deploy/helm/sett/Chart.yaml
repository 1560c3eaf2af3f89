apiVersion: v2
name: sett
description: A replicated key-value store with an HTTP API and etcd's API
type: application
# Both follow cmd/sett/VERSION; a test compares them.
version: 0.4.0
appVersion: v0.4.0
# The pods have no shell, so their preStop hook is Kubernetes' own sleep.
kubeVersion: ">=1.30.0-0"
keywords: [key-value, raft, etcd]
