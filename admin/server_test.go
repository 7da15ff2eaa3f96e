package admin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"millrace/admin/metrics"
	"millrace/engine"
	"millrace/netio"
)

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestServer(t *testing.T) {
	defer goleak.VerifyNone(t)
	var ready atomic.Bool
	network, store := &netio.Metrics{}, &engine.Metrics{}
	network.BytesIn.Add(42)
	store.WriteDuration.Observe(3)
	s, err := Start(Options{
		Listen: "127.0.0.1:0", Version: "v1.2.3", Logger: slog.New(slog.DiscardHandler),
		Healthy: func() error { return nil },
		Ready: func() error {
			if !ready.Load() {
				return errors.New("starting")
			}
			return nil
		},
	})
	if err == nil {
		err = s.Export(metrics.Net(network),
			metrics.Engine(store, func() engine.Limits { return engine.Limits{} }, func() error { return nil }, ""))
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	url := "http://" + s.Address()
	f := func(path string, code int, holds ...string) {
		t.Helper()
		gotCode, body := get(t, url+path)
		if gotCode != code {
			t.Errorf("%s answers %d, want %d", path, gotCode, code)
		}
		for _, want := range holds {
			if !strings.Contains(body, want) {
				t.Errorf("%s does not hold %q:\n%s", path, want, body)
			}
		}
	}
	f("/healthz", 200, "ok")
	f("/readyz", 503, "starting")
	ready.Store(true)
	f("/readyz", 200, "ok")
	f("/metrics", 200, "millrace_net_received_bytes_total 42", `millrace_net_connections_closed_total{cause="idle"} 0`,
		`millrace_engine_write_seconds_bucket{le="3e-06"} 1`, "millrace_engine_write_seconds_count 1", "go_goroutines", "process_",
		`millrace_build_info{version="v1.2.3"} 1`)
	f("/debug/pprof/", 200, "goroutine")
	f("/nothing", 404)

	if _, err := Start(Options{Listen: s.Address(), Logger: slog.New(slog.DiscardHandler)}); err == nil ||
		!strings.Contains(err.Error(), "millrace.admin.listen") {
		t.Errorf("a busy port: %v", err)
	}
}

// A profile that runs for an hour does not delay a stop.
func TestCloseCutsProfiles(t *testing.T) {
	well := func() error { return nil }
	s, err := Start(Options{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler), Healthy: well, Ready: well})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", s.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "GET /debug/pprof/trace?seconds=3600 HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if _, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil { // it has begun
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := s.Close(ctx); err != nil || ctx.Err() != nil {
		t.Errorf("closed with %v, %v", err, ctx.Err())
	}
}

// Idle connections do not lock out other clients.
func TestIdleConnectionsGiveWay(t *testing.T) {
	well := func() error { return nil }
	s, err := Start(Options{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler), Healthy: well, Ready: well})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	for range connectionsMax {
		idle, err := net.Dial("tcp", s.Address())
		if err != nil {
			t.Fatal(err)
		}
		defer idle.Close()
		fmt.Fprint(idle, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if _, err := http.ReadResponse(bufio.NewReader(idle), nil); err != nil {
			t.Fatal(err)
		}
	}
	asked := time.Now()
	if code, _ := get(t, "http://"+s.Address()+"/healthz"); code != http.StatusOK {
		t.Errorf("/healthz answers %d", code)
	}
	if took := time.Since(asked); took > 30*time.Second {
		t.Errorf("a connection waited for %v", took)
	}
}
