// Package admin serves HTTP or HTTPS for operators: the admin page, its JSON API under /api/, Prometheus metrics, health
// checks and profiles. Every route is a row in routes.go that states who may use it. Package metrics defines the series.
package admin
