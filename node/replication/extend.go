package replication

import (
	"context"
	"errors"
	"fmt"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// Extend appends stored appends to the replica of a partition without a leader, provided that its log still ends at the offset end
// with a record of lastEpoch. The replica takes no role meanwhile. Extend blocks, and keeps stored until the write has ended.
func (r *Replicator) Extend(ctx context.Context, id model.ShardID, end int64, lastEpoch int32, stored []byte) error {
	p := r.partition(id)
	if p == nil {
		return fmt.Errorf("this broker has no replica of %s", id)
	}
	e, ready := &extension{p, make(chan error, 1)}, false
	p.locked(func() {
		p.currentImage()
		ownEnd, ownEpoch, settled := p.shard().Tail()
		ready = !p.gone && !p.busy && p.state.Leader == cluster.NoLeader && settled && ownEnd == end && ownEpoch == lastEpoch
		p.busy = p.busy || ready
	})
	if !ready {
		return errors.New("the partition changed while its logs were compared")
	}
	if err := p.shard().AppendStored(stored, e); err != nil {
		e.Stored(err)
	}
	select {
	case err := <-e.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// extension is the write of one Extend.
type extension struct {
	p    *partition
	done chan error
}

// Stored implements engine.Completion.
func (e *extension) Stored(err error) {
	e.p.locked(e.p.resume)
	e.done <- err
}
