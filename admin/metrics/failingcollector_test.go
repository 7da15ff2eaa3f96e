package metrics

import (
	"bytes"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
)

func TestFailingCollectorCostsOnlyItsSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wake := make(chan struct{})
		panics, hangs := &collector{}, &collector{}
		panics.gauge("panics", "", function(func() int64 { panic("out of order") }))
		panics.gauge("healthy", "", function(func() int64 { return 1 }))
		hangs.gauge("hangs", "", function(func() int64 { <-wake; return 2 }))
		registry := prometheus.NewRegistry()
		if err := Register(registry, panics, hangs); err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		handler := Handler(registry, slog.New(slog.NewTextHandler(&log, nil)))
		scrape := func(want string) {
			t.Helper()
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			if w.Code != 200 || !strings.Contains(w.Body.String(), want) {
				t.Errorf("status %d, want %q in:\n%s", w.Code, want, w.Body)
			}
		}
		scrape("millrace_healthy 1")
		scrape(`promhttp_metric_handler_errors_total{cause="gathering"} 1`)
		close(wake)
		scrape("millrace_hangs 2")
		if !strings.Contains(log.String(), "out of order") || !strings.Contains(log.String(), "took more than") {
			t.Errorf("the log does not name both failures:\n%s", &log)
		}
	})
}
