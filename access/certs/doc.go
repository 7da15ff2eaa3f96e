// Package certs turns Kafka's ssl.* settings into TLS configurations, keeps those of listeners current, and issues
// certificates. Stores are PEM or PKCS12, told apart by content. Errors never quote a key or a password.
package certs
