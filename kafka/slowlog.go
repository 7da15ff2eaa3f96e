package kafka

import (
	"log/slog"
	"sync/atomic"
	"time"

	"millrace/internal/logs"
	"millrace/netio"
)

// slowLogInterval is the minimum time between two log lines of the same kind about slow requests.
const slowLogInterval = time.Second

// slowLog logs requests that were slow in the broker, and those that were slow because of their clients. It logs each kind at
// most once per slowLogInterval, because slow requests come in bursts.
type slowLog struct {
	least   atomic.Int64 // The threshold in nanoseconds; 0 disables the log.
	request logs.Limiter
	client  logs.Limiter
}

// phases breaks down the latency of a request. wait is the time spent waiting for records, or for the peer to read earlier
// responses; it is not included in work.
type phases struct{ read, queue, work, wait, send time.Duration }

// answered counts a request whose response is ready, and records its phases for OnSent. It returns the time that the request took.
func (s *Server) answered(e *exchange) (took time.Duration) {
	now := s.o.Now()
	took = now.Sub(e.Received)
	s.metrics.request(e.api.key, took)
	e.countCall(took)
	least := time.Duration(s.slow.least.Load())
	if least <= 0 || e.api.waits {
		return took
	}
	x := e.Exchange
	x.Answered = now
	version := e.version
	if e.old != nil {
		version = e.old.version
	}
	x.Notes = [3]int64{int64(e.api.key)<<16 | int64(version), int64(e.started.Sub(x.Received)), int64(e.waited)}
	p := phasesOf(x, now)
	x.Tell = p.queue+p.work >= least || p.read >= least
	return took
}

func phasesOf(x *netio.Exchange, sent time.Time) phases {
	waited := min(x.Waited, sent.Sub(x.Answered)) // Its connection may have waited before it was answered.
	p := phases{
		read:  x.Received.Sub(x.Began),
		queue: time.Duration(x.Notes[1]),
		wait:  time.Duration(x.Notes[2]),
		send:  sent.Sub(x.Answered) - waited,
	}
	p.work = x.Answered.Sub(x.Received) - p.queue - p.wait
	p.queue += waited // That is the broker's time, not the client's.
	return p
}

// OnSent is called by netio once a response has been sent. It logs the request if it was slow.
func (s *Server) OnSent(x *netio.Exchange) {
	least := time.Duration(s.slow.least.Load())
	if least <= 0 || x.Answered.IsZero() {
		return
	}
	p := phasesOf(x, s.o.Now())
	switch {
	case p.queue+p.work >= least:
		s.metrics.SlowRequests.Add(1)
		s.logSlow(&s.slow.request, "slow request", x, p)
	case p.read+p.send >= least:
		s.metrics.SlowClients.Add(1)
		s.logSlow(&s.slow.client, "slow client", x, p)
	}
}

func (s *Server) logSlow(limiter *logs.Limiter, message string, x *netio.Exchange, p phases) {
	suppressed, ok := limiter.Allow(time.Now(), slowLogInterval)
	if !ok {
		return
	}
	key, work := int16(x.Notes[0]>>16), "work_ms"
	switch key {
	case keyProduce:
		work = "append_ms"
	case keyFetch:
		work = "fetch_ms"
	}
	total := p.read + p.queue + p.work + p.wait + p.send
	s.o.Logger.Warn(message, slog.String("api", s.apiOf(key).name), slog.Int("api_version", int(int16(x.Notes[0]))),
		slog.String("client_id", x.Conn.State.(*conn).client.ID()), slog.String("remote", x.Conn.RemoteAddress()),
		slog.Int64("took_ms", total.Milliseconds()),
		slog.Int64("read_ms", p.read.Milliseconds()),
		slog.Int64("queue_ms", p.queue.Milliseconds()),
		slog.Int64(work, p.work.Milliseconds()),
		slog.Int64("wait_ms", p.wait.Milliseconds()),
		slog.Int64("send_ms", p.send.Milliseconds()),
		slog.Bool("client_left", x.Conn.Closed()), slog.Int64("suppressed", suppressed))
}
