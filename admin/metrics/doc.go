// Package metrics exports the broker's figures to Prometheus, with a file for each subject. Other packages keep their metrics as plain
// numbers, which the collectors here read at each scrape. cmd/broker registers the collectors.
package metrics
