package metrics

import (
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// collectTimeout is half of Prometheus's default scrape timeout, so that the other series still arrive.
const collectTimeout = 5 * time.Second

// Register adds collectors to a registry. One that hangs or panics costs a scrape only its own series.
func Register(registry *prometheus.Registry, all ...prometheus.Collector) error {
	for _, c := range all {
		if err := registry.Register(&timedCollector{c, make(chan struct{}, 1)}); err != nil {
			return fmt.Errorf("metrics: %w", err)
		}
	}
	return nil
}

// Handler answers with every series that can be collected. Failures are logged, and counted in
// promhttp_metric_handler_errors_total.
func Handler(registry *prometheus.Registry, log *slog.Logger) http.Handler {
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: 4, ErrorHandling: promhttp.ContinueOnError, ErrorLog: scrapeLog{log}, Registry: registry,
	})
}

type scrapeLog struct{ log *slog.Logger }

// Println implements promhttp.Logger.
func (l scrapeLog) Println(v ...any) {
	// A scraper that hangs up causes an error for each remaining metric.
	if text := strings.TrimSpace(fmt.Sprintln(v...)); !strings.HasPrefix(text, "error encoding") {
		l.log.Error("metrics are incomplete", "err", text)
	}
}

// timedCollector gives up on a collector that hangs, for example in statfs on a dead disk.
type timedCollector struct {
	prometheus.Collector
	turn chan struct{} // held while collecting: goroutines must not pile up behind a hang
}

// Collect implements prometheus.Collector.
func (c *timedCollector) Collect(out chan<- prometheus.Metric) {
	metrics, turn, timeout := make(chan prometheus.Metric, 64), c.turn, time.After(collectTimeout)
	for {
		select {
		case turn <- struct{}{}:
			turn = nil
			go func() {
				collectSafely(c.Collector.Collect, metrics)
				close(metrics)
				<-c.turn
			}()
		case m, ok := <-metrics:
			if !ok {
				return
			}
			out <- m
		case <-timeout:
			if turn == nil {
				go func() {
					for range metrics { // lets the collector finish if it wakes up
					}
				}()
			}
			out <- failedMetric(fmt.Errorf("a collector took more than %v; /debug/pprof/goroutine?debug=1 shows where it waits",
				collectTimeout))
			return
		}
	}
}

// collectSafely turns a panic of collect into an error of the scrape.
func collectSafely(collect func(chan<- prometheus.Metric), out chan<- prometheus.Metric) {
	defer func() {
		if fault := recover(); fault != nil {
			out <- failedMetric(fmt.Errorf("a collector panicked: %v\n%s", fault, debug.Stack()))
		}
	}()
	collect(out)
}

func failedMetric(err error) prometheus.Metric {
	return prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
}
