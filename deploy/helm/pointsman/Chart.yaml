apiVersion: v2
name: pointsman
description: A Kafka proxy that moves clients between Kafka clusters
type: application
version: 1.0.0
appVersion: 1.0.0
kubeVersion: ">=1.25.0-0"
keywords: [kafka, proxy, failover]
