package cli

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/internal/transfer"
)

// transfers tracks when a command's traffic with brokers last made progress. --timeout counts from that moment.
type transfers struct {
	transfer.Meter
	tap func(net.Conn) net.Conn // If set before the first client is created, it wraps every connection.
}

// traffic returns the transfers that all clients of the command share. It creates them on the first call, which comes from
// creating the first client.
func (f *clientFlags) traffic() *transfers {
	if f.shared == nil {
		f.shared = new(transfers)
	}
	return f.shared
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// watching wraps dial so that its connections time out only when they make no progress.
func (t *transfers) watching(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if conn = t.Watch(conn); t.tap != nil {
			conn = t.tap(conn)
		}
		return conn, nil
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle. Time spent waiting for a quota does not count towards the timeout.
func (t *transfers) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, clientWaits bool) {
	if clientWaits {
		t.Pause(pause)
	}
}

// Write notes progress and discards p. It lets an io.TeeReader track the body of an HTTP response.
func (t *transfers) Write(p []byte) (int, error) {
	t.Note()
	return len(p), nil
}
