apiVersion: v2
name: millrace
description: A Kafka-compatible message broker
type: application
version: 0.2.0 # Flux takes a changed chart only if this changes too.
kubeVersion: ">=1.27.0-0"
keywords: [kafka, mqtt]
