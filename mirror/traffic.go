package mirror

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/transfer"
)

// traffic watches a client's connections to the source. It is safe for concurrent use.
type traffic struct {
	transfer.Meter

	mu     sync.Mutex
	opened map[int32]int // connections so far, by broker
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle. Time that the client spends waiting out a quota does not count towards a
// timeout.
func (t *traffic) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, clientWaits bool) {
	if clientWaits {
		t.Pause(pause)
	}
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (t *traffic) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.opened[broker.NodeID]++
	}
}

// connections returns how many connections were ever opened to a broker.
func (t *traffic) connections(broker int32) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.opened[broker]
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
