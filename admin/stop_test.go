package admin

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"
)

func TestStopDoesNotWaitForProfile(t *testing.T) {
	s, err := Start(Options{Listen: "127.0.0.1:0", Healthy: func() error { return nil }, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(context.Background())
	profile, err := net.Dial("tcp", s.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer profile.Close()
	io.WriteString(profile, "GET /debug/pprof/allocs?seconds=600 HTTP/1.1\r\nHost: localhost\r\n\r\n")
	response, err := http.Get("http://" + s.Address() + "/healthz") // accepted after the first
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := s.http.Shutdown(ctx); err != nil { // Close without its timeout
		t.Fatal(err)
	}
}
