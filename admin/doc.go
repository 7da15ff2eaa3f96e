// Package admin serves HTTP or HTTPS for operators: the admin page, its JSON API under /api/, Prometheus metrics, health
// checks and profiles. Every route is a row in routes.go that states who may use it. Other packages keep their metrics as plain
// numbers; only this one depends on Prometheus.
package admin
