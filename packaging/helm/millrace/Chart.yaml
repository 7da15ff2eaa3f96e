apiVersion: v2
name: millrace
description: A Kafka-compatible message broker
type: application
version: 0.1.0
kubeVersion: ">=1.27.0-0"
keywords: [kafka, mqtt]
