package broker

import (
	"context"
	"errors"
	"time"

	"millrace/meta"
)

// shortRetry is the time between two looks whether a start can go on.
const shortRetry = 250 * time.Millisecond

// patient proposes changes of a start, which waits while the cluster state takes none.
type patient struct{ b *Broker }

// Propose implements cluster.Proposer.
func (p patient) Propose(ctx context.Context, machine uint8, command []byte) ([]byte, error) {
	for waited := false; ; waited = true {
		result, err := p.b.meta.Propose(ctx, machine, command)
		if !errors.Is(err, meta.ErrShort) {
			return result, err
		}
		if !waited {
			p.b.log.Error("start waits", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(err, context.Cause(ctx))
		case <-time.After(shortRetry):
		}
	}
}
