package broker

import (
	"context"
	"errors"
	"time"

	"millrace/internal/sleep"
	"millrace/meta"
)

// shortRetry is the backoff between attempts of a step that the start is waiting for.
const shortRetry = 250 * time.Millisecond

// patient is the Proposer used during a start. It retries while the Raft log accepts no commands for lack of resources.
type patient struct{ b *Broker }

// Propose implements cluster.Proposer.
func (p patient) Propose(ctx context.Context, machine uint8, command []byte) ([]byte, error) {
	for waited := false; ; waited = true {
		result, err := p.b.meta.Propose(ctx, machine, command)
		if !errors.Is(err, meta.ErrShort) {
			return result, err
		}
		if !waited {
			p.b.log.Error("the start is waiting until the cluster state can be written", "err", err)
		}
		if !sleep.For(ctx, shortRetry) {
			return nil, errors.Join(err, context.Cause(ctx))
		}
	}
}
