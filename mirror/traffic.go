package mirror

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/transfer"
)

// traffic watches a client's connections to the source. It is safe for concurrent use.
type traffic struct{ transfer.Meter }

// OnBrokerThrottle implements kgo.HookBrokerThrottle. Time that the client spends waiting out a quota does not count towards a
// timeout.
func (t *traffic) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, clientWaits bool) {
	if clientWaits {
		t.Pause(pause)
	}
}

// dialedKey is the context key of an *atomic.Bool that is set if the request has to open a connection.
type dialedKey struct{}

func noteDial(ctx context.Context) {
	if dialed, ok := ctx.Value(dialedKey{}).(*atomic.Bool); ok {
		dialed.Store(true)
	}
}

// watchedRequestor cancels a request after requestTimeout without progress.
type watchedRequestor struct {
	to      kmsg.Requestor
	traffic *traffic
}

// Request implements kmsg.Requestor.
func (w watchedRequestor) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := w.traffic.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return w.to.Request(ctx, request)
}
