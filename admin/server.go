package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"millrace/access/certs"
	"millrace/internal/escape"
)

// Options configure a Server.
type Options struct {
	// Listen is the HOST:PORT to listen on; port 0 picks one.
	Listen string
	// Token is what is asked for; empty: nothing is.
	Token string
	// Login requires a user of the cluster, and limits Token to /metrics.
	Login bool
	// TLS has the certificate until Show; nil serves plain HTTP.
	TLS *certs.Server
	// Write allows changes below /api/.
	Write bool
	// Healthy returns why the broker cannot go on, nil while it can. It must not block.
	Healthy func() error
	// Ready returns why the broker takes no clients now, nil while it does. It must not block.
	Ready func() error
	// Impaired returns what does not work while the rest does, nil where all works. It must not block.
	Impaired func() error
	// Version is that of the program, for the metrics.
	Version string
	Logger  *slog.Logger
}

// Server answers until Close.
type Server struct {
	options     Options
	http        *http.Server
	metrics     http.Handler
	cookies     cookies
	certificate atomic.Pointer[certs.Server]
	view        atomic.Pointer[view] // nil before Show
	asks        chan struct{}        // a place for each request below /api/ that is being answered
	stop        chan struct{}
	registry    *prometheus.Registry
	address     string
	served      sync.WaitGroup
}

// Start listens and returns. An address in use is named together with the remedy.
func Start(o Options) (*Server, error) {
	listener, err := net.Listen("tcp", o.Listen)
	if err != nil {
		if errors.Is(err, syscall.EADDRINUSE) {
			return nil, fmt.Errorf("admin endpoint %s: %w; end what uses the port (`ss -ltnp` shows it), or set millrace.admin.listen to another HOST:PORT, or to nothing for none", o.Listen, err)
		}
		return nil, fmt.Errorf("admin endpoint: %w", err)
	}
	s := &Server{options: o, address: listener.Addr().String(), registry: prometheus.NewRegistry(), asks: make(chan struct{}, asksMax), stop: make(chan struct{})}
	err = s.Export(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewGoCollector(), build(o.Version), logDrops(o.Logger))
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	s.metrics = serveMetrics(s.registry, o.Logger)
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
		s.http.SetKeepAlivesEnabled(false) // which closes them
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

// Export adds to what /metrics shows. It may be called while the server runs.
func (s *Server) Export(all ...prometheus.Collector) error {
	for _, c := range all {
		if err := s.registry.Register(withTimeout(c)); err != nil {
			return fmt.Errorf("metrics: %w", err)
		}
	}
	return nil
}

// Show fills the page. It is called once.
func (s *Server) Show(source Source) {
	v := &view{Source: source}
	remote := v.Clustered()
	v.clusterBoard.remote, v.topicBoard.remote, v.groupBoard.remote, v.mqttBoard.remote = remote, remote, remote, remote
	v.transactionBoard.remote = remote
	s.certificate.Store(source.TLS)
	s.view.Store(v)
	s.served.Go(func() { v.record(s.stop) })
}

// answer says ok and what does not work all the same, or 503 with the reason.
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

// Hide ends what Show began, and waits for the answers that are being made: nothing of the source is touched any more
// but counters. The page may never have been shown.
func (s *Server) Hide() {
	s.view.Store(nil)
	for range asksMax {
		s.asks <- struct{}{}
	}
	for range asksMax {
		<-s.asks
	}
}

// Address returns HOST:PORT with the real port.
func (s *Server) Address() string { return s.address }

// closeTimeout is how long a stop waits for clients to take their answers.
const closeTimeout = 250 * time.Millisecond

// Close answers what is being asked, as long as closeTimeout and ctx allow, and waits for the end.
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
