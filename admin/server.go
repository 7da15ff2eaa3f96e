package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/access/certs"
	"millrace/admin/metrics"
	"millrace/internal/escape"
)

// Options configure a Server.
type Options struct {
	// Listen is the HOST:PORT to listen on; port 0 picks one.
	Listen string
	// Token is the bearer token that requests must carry. If it is empty, none is required.
	Token string
	// Login requires a user of the cluster, and limits Token to /metrics.
	Login bool
	// TLS provides the certificate until Show is called. If it is nil, the server speaks plain HTTP.
	TLS *certs.Server
	// Write allows changes below /api/.
	Write bool
	// Healthy returns the reason why the broker cannot continue, or nil. It must not block.
	Healthy func() error
	// Ready returns the reason why the broker is not accepting clients, or nil. It must not block.
	Ready func() error
	// CaughtUp is like Ready, but also fails while the replicas catch up after a start.
	CaughtUp func() error
	// Impaired returns a failure that affects only part of the broker, or nil. It must not block.
	Impaired func() error
	// Version is the program's version, for the metric build_info.
	Version string
	Logger  *slog.Logger
}

// Server is the admin endpoint. It serves until Close is called.
type Server struct {
	options     Options
	http        *http.Server
	metrics     http.Handler
	cookies     cookies
	certificate atomic.Pointer[certs.Server]
	view        atomic.Pointer[view] // nil before Show
	asks        chan struct{}        // A semaphore for the requests in progress under /api/.
	stop        chan struct{}
	registry    *prometheus.Registry
	address     string
	served      sync.WaitGroup
	turns       userTurns

	diagnoses      atomic.Int32 // In progress.
	diagnosisTurns userTurns
}

// Start listens and serves in the background. If the address is in use, the error includes advice.
func Start(o Options) (*Server, error) {
	listener, err := net.Listen("tcp", o.Listen)
	if err != nil {
		if errors.Is(err, syscall.EADDRINUSE) {
			return nil, fmt.Errorf("admin endpoint %s: %w; stop the process that uses the port (`ss -ltnp` shows it), "+
				"or set millrace.admin.listen to another HOST:PORT, or to an empty value to disable the endpoint", o.Listen, err)
		}
		return nil, fmt.Errorf("admin endpoint: %w", err)
	}
	s := &Server{
		options: o, address: listener.Addr().String(), registry: prometheus.NewRegistry(),
		asks: make(chan struct{}, asksMax), stop: make(chan struct{}),
	}
	err = s.Export(metrics.Process(o.Version, o.Logger)...)
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	s.metrics = metrics.Handler(s.registry, o.Logger)
	s.http = &http.Server{
		Handler:           gate(&o, s.mux()),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug),
	}
	stopping, stop := context.WithCancel(context.Background())
	s.http.RegisterOnShutdown(stop)
	closeIdle := func() {
		s.http.SetKeepAlivesEnabled(false) // This closes the idle connections.
		s.http.SetKeepAlivesEnabled(true)
	}
	listener = &bounded{listener, make(chan struct{}, connectionsMax), closeIdle, stopping}
	if o.TLS != nil {
		listener = s.secure(listener)
	}
	s.served.Go(func() {
		if err := s.http.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			o.Logger.Error("admin endpoint ended", "err", err)
		}
	})
	return s, nil
}

// Export adds collectors to /metrics. It may be called while the server runs.
func (s *Server) Export(all ...prometheus.Collector) error {
	return metrics.Register(s.registry, all...)
}

// WriteMetricsTable writes a Markdown table of the metrics that were exported.
func (s *Server) WriteMetricsTable(w io.Writer) error { return metrics.WriteTable(w, s.registry) }

// Show connects the page and the API to a running broker. It must be called at most once.
func (s *Server) Show(source Source) {
	v := &view{Source: source}
	remote := v.Clustered()
	v.clusterBoard.remote, v.topicBoard.remote, v.groupBoard.remote, v.mqttBoard.remote = remote, remote, remote, remote
	v.transactionBoard.remote, v.corruptionBoard.remote, v.spaceBoard.remote = remote, remote, remote
	for i := range v.trafficBoards {
		v.trafficBoards[i].remote = remote
		v.trafficBoards[i].timeout = trafficTimeout
	}
	answerSurvey(v, queryHistory, v.recentHistory)
	s.certificate.Store(source.TLS)
	s.view.Store(v)
	s.served.Go(func() { v.record(s.stop) })
}

// answer returns the handler of a health check. It responds with "ok" and any impairment, or with 503 and the reason.
func (o *Options) answer(state func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if err := state(); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintln(w, escape.Text(err.Error()))
			return
		}
		fmt.Fprintln(w, "ok")
		if o.Impaired == nil {
			return
		}
		if err := o.Impaired(); err != nil {
			fmt.Fprintln(w, escape.Text(err.Error()))
		}
	}
}

// Hide disconnects the source that Show connected, and waits for the API requests in progress. Afterwards only the source's
// counters are read. It may be called without Show.
func (s *Server) Hide() {
	s.view.Store(nil)
	for range asksMax {
		s.asks <- struct{}{}
	}
	for range asksMax {
		<-s.asks
	}
}

// Address returns the HOST:PORT that the server listens on, with the actual port.
func (s *Server) Address() string { return s.address }

// closeTimeout is how long Close waits for clients to read their responses.
const closeTimeout = 250 * time.Millisecond

// Close stops the server and waits for its goroutines. Requests in progress may finish within closeTimeout, unless ctx ends
// first.
func (s *Server) Close(ctx context.Context) error {
	close(s.stop)
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = s.http.Close()
	}
	s.served.Wait()
	return err
}
