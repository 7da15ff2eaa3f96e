package profile

import (
	"net/http"
	"net/http/httptest"
	"net/http/pprof"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// spin seldom touches memory: samples within the race detector have no Go stack.
func spin(stop *atomic.Bool) {
	for !stop.Load() {
		for range 1_000_000 {
		}
	}
}

func TestBusiestGoroutineIsNamed(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	server := httptest.NewServer(mux)
	defer server.Close()
	var stop atomic.Bool
	var spinning sync.WaitGroup
	spinning.Go(func() { spin(&stop) })
	r, err := Record(t.Context(), os.Getpid(), server.Listener.Addr().String(), 1)
	stop.Store(true)
	spinning.Wait()
	if err != nil {
		t.Fatal(err)
	}
	p, err := r.Parse()
	if err != nil {
		t.Fatal(err)
	}
	if p.CPU < 20*SampleTime {
		t.Skipf("the host gave this process only %v", p.CPU)
	}
	if len(p.Goroutines) == 0 || !strings.HasPrefix(p.Goroutines[0].Name, "profile.TestBusiestGoroutineIsNamed.func") {
		t.Errorf("%+v", p.Goroutines)
	}
}

func TestRefusalIsReported(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	if _, err := Record(t.Context(), os.Getpid(), server.Listener.Addr().String(), 0); err == nil || !strings.Contains(err.Error(), "404") {
		t.Error(err)
	}
	if _, err := (&Recording{trace: []byte("no trace")}).Parse(); err == nil {
		t.Error("anything is taken for a trace")
	}
}
