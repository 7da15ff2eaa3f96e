package remote

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/internal/transfer"
)

// Transfers tracks when a command's traffic with brokers last made progress. --timeout counts from that moment.
type Transfers struct {
	transfer.Meter
	Tap func(net.Conn) net.Conn // If set before the first client is created, it wraps every connection.
}

// Traffic returns the transfers that all clients of the command share. It creates them on the first call, which comes from
// creating the first client.
func (f *Flags) Traffic() *Transfers {
	if f.shared == nil {
		f.shared = new(Transfers)
	}
	return f.shared
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// watching wraps dial so that its connections time out only when they make no progress.
func (t *Transfers) watching(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if conn = t.Watch(conn); t.Tap != nil {
			conn = t.Tap(conn)
		}
		return conn, nil
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle. Time spent waiting for a quota does not count towards the timeout.
func (t *Transfers) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, clientWaits bool) {
	if clientWaits {
		t.Pause(pause)
	}
}

// Write notes progress and discards p. It lets an io.TeeReader track the body of an HTTP response.
func (t *Transfers) Write(p []byte) (int, error) {
	t.Note()
	return len(p), nil
}
