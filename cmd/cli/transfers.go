package cli

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/internal/transfer"
)

// transfers tells when a command's exchanges with brokers last made progress. --timeout runs from then.
type transfers struct{ transfer.Meter }

// traffic returns the transfers that all clients of the command share. The first call is made with the first client.
func (f *clientFlags) traffic() *transfers {
	if f.shared == nil {
		f.shared = new(transfers)
	}
	return f.shared
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// watching makes the deadlines of a dialer's connections measure progress.
func (t *transfers) watching(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return t.Watch(conn), nil
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle: the wait for a quota is no fault of the broker.
func (t *transfers) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, clientWaits bool) {
	if clientWaits {
		t.Pause(pause)
	}
}

// Write implements io.Writer, for a tee on the body of an HTTP response.
func (t *transfers) Write(p []byte) (int, error) {
	t.Note()
	return len(p), nil
}
