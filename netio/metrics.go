package netio

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/perf"
)

// Cause says why a connection was closed.
type Cause uint8

// The causes of closing. Zero means none.
const (
	CausePeer          Cause = iota + 1 // the peer closed and no replies were pending
	CauseIO                             // a reset or another socket error
	CauseFrameInvalid                   // a head that the Framing rejects
	CauseFrameTooLarge                  // length above FrameBytesMax
	CauseFrameNeverFit                  // length above what InflightBytesMax can ever admit
	CauseIdle                           // no complete request for IdleTimeout
	CauseSlow                           // read none of its unsent replies for SlowTimeout
	CauseStalled                        // held bytes of an unfinished frame while others waited for memory
	CauseHandler                        // Conn.Close or Exchange.Close
	CauseStop                           // Server.Stop
	CauseTLS                            // a failed or timed-out handshake, or TLS on one side only
	CauseProxy                          // a PROXY header that is missing, late, malformed or unexpected
	causes
)

// String returns the cause as a metric label.
func (c Cause) String() string {
	switch c {
	case CausePeer:
		return "peer"
	case CauseIO:
		return "io"
	case CauseFrameInvalid:
		return "frame_invalid"
	case CauseFrameTooLarge:
		return "frame_too_large"
	case CauseFrameNeverFit:
		return "frame_never_fit"
	case CauseIdle:
		return "idle"
	case CauseSlow:
		return "slow"
	case CauseStalled:
		return "stalled"
	case CauseHandler:
		return "handler"
	case CauseTLS:
		return "tls"
	case CauseProxy:
		return "proxy"
	case CauseStop:
		return "stop"
	}
	return "none"
}

// Causes lists every cause, for exporters.
func Causes() []Cause {
	all := make([]Cause, 0, causes-1)
	for c := CausePeer; c < causes; c++ {
		all = append(all, c)
	}
	return all
}

// Metrics are the counters and gauges of a Server. Counters only grow; all may be read at any time.
type Metrics struct {
	ConnectionsOpen    atomic.Int64 // gauge
	ConnectionsTotal   atomic.Int64 // accepted and kept
	ConnectionsMax     atomic.Int64 // the effective limit, after applying RLIMIT_NOFILE
	RefusedTotal       atomic.Int64 // refused because of ConnectionsMax
	RefusedPerAddress  atomic.Int64 // refused because of the limit for their address
	RefusedRate        atomic.Int64 // refused for far exceeding their address's connection rate
	ConnectionsHeld    atomic.Int64 // delayed for exceeding their address's connection rate
	ConnectionsMuted   atomic.Int64 // gauge: connections that are muted
	ConnectionsMoved   atomic.Int64 // from one event loop to another
	AcceptPauses       atomic.Int64 // times accepting paused for lack of file descriptors or kernel memory
	AcceptHolds        atomic.Int64 // times accepting paused because of Limits.Rate
	ConnectionRateMax  atomic.Int64 // gauge: Limits.Rate
	closed             [causes]atomic.Int64
	Handshakes         atomic.Int64 // completed TLS handshakes
	HandshakesOpen     atomic.Int64 // gauge: connections whose TLS handshake is not finished
	BytesIn            perf.Counter
	BytesOut           perf.Counter
	FramesIn           perf.Counter
	OutboundBytes      perf.Counter // gauge: unsent reply bytes
	InflightBytes      perf.Gauge   // gauge: frames being received or answered, and charges
	ReplyBytes         atomic.Int64 // gauge: see Exchange.ChargeReply
	PausesInflight     atomic.Int64 // times a connection waited for InflightBytesMax
	PausesOutbound     atomic.Int64 // times a connection was paused because of OutboundBytesMax
	PausesExchanges    atomic.Int64 // times a connection was paused because it had too many open exchanges
	ConnectionsWaiting atomic.Int64 // gauge: connections that wait for InflightBytesMax

	// ByListener holds the gauge of open connections for the name of each listener. The map does not change after Start.
	ByListener map[string]*atomic.Int64
	// Loops has an element for each event loop.
	Loops []LoopMetrics
}

// LoopLoad is what an event loop has done. A loop with events updates it every balance.Period.
type LoopLoad struct {
	Busy time.Duration // The time that it has spent on events since its start.

	// These describe the last period with traffic.
	Connections                int     // That were active.
	BusiestFraction            float64 // The busiest connection's part of the work.
	BusiestUser, BusiestClient string  // Set if that connection's State is Named.
}

// LoopMetrics holds the load of one event loop.
type LoopMetrics struct {
	mu   sync.Mutex
	load LoopLoad
}

// Load returns the loop's latest figures.
func (m *LoopMetrics) Load() LoopLoad {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.load
}

// Closed returns how many connections were closed for the cause.
func (m *Metrics) Closed(c Cause) int64 { return m.closed[c].Load() }

// BudgetBytes returns how much of InflightBytesMax is in use.
func (m *Metrics) BudgetBytes() int64 { return m.InflightBytes.Load() + m.ReplyBytes.Load() }
