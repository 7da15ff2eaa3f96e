// Package admin serves HTTP or HTTPS for operators: the admin page, its JSON API under /api/, Prometheus metrics, health
// checks and profiles. Every route is a row of routes.go that names who may use it. Counters are plain numbers of the packages
// that own them; only this package knows Prometheus.
package admin
