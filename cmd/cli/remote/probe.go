package remote

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/clientconfig"
)

var errSilent = errors.New("the broker does not answer (--timeout waits longer)")

// Prober finds the brokers of a cluster that are frozen or cut off, so that requests to them fail at once instead of
// each waiting for the timeout.
type Prober struct {
	Timeout time.Duration
	Access  clientconfig.Config
	probes  sync.Map // address -> *probe, while it is unanswered
}

type probe struct {
	overdue time.Time
	ended   chan struct{}
}

// Dial connects to a broker.
func (p *Prober) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if pending, ok := p.probes.Load(address); ok {
		select {
		case <-pending.(*probe).ended:
		case <-time.After(time.Until(pending.(*probe).overdue)):
			return nil, &net.OpError{Op: "dial", Net: network, Err: errSilent} // This error type makes the client try another broker.
		}
	}
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	return p.Access.Dial(ctx, address)
}

// probe sends ApiVersions to each address, if there are several. Once one has answered, it waits a tenth of the timeout for the
// others. A slower broker is used as soon as it answers.
func (p *Prober) probe(ctx context.Context, addresses []string) {
	if len(addresses) < 2 {
		return
	}
	var alive atomic.Bool
	done, pending := make(chan struct{}, len(addresses)), 0
	for _, address := range addresses {
		started := &probe{time.Now().Add(p.Timeout / 10), make(chan struct{})}
		if _, known := p.probes.LoadOrStore(address, started); !known {
			pending++
			go func() {
				if p.answers(ctx, address) {
					alive.Store(true)
				}
				p.probes.Delete(address)
				close(started.ended)
				done <- struct{}{}
			}()
		}
	}
	for pending > 0 {
		select {
		case <-done:
			pending--
		case <-time.After(p.Timeout / 10):
			if alive.Load() {
				return
			}
		}
	}
}

func (p *Prober) answers(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	conn, err := p.Access.Dial(ctx, address)
	if err != nil {
		return false
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(ClientID)).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0))
	if err == nil {
		_, err = conn.Read(make([]byte, 4096))
	}
	return err == nil
}
