apiVersion: v2
name: millrace
description: A Kafka-compatible message broker
type: application
# `make docs` writes the release's number here. Flux takes a changed chart only if its version changes too.
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.27.0-0"
keywords: [kafka, mqtt]
