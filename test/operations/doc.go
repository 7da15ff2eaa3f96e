// Package operations tests what an operator sees of a broker process: the admin API and page, metrics and alerts, logs,
// certificates, Kafka's settings files, the systemd unit and containers.
package operations
