apiVersion: v2
name: bailiwick
description: One domain of a Bailiwick cluster, with nodes and routers in each of its regions
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.25.0-0"
