// Package certs turns Kafka's ssl.* settings into TLS configurations, reloads those of listeners, and issues certificates.
// Stores may be PEM, PKCS12 or JKS, detected by content. Errors never quote a key or a password.
package certs
