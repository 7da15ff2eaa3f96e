package replication

import (
	"context"
	"errors"
	"fmt"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// Extend appends stored appends to the replica of a partition without a leader, provided that its log still ends at the offset end
// with a record of lastEpoch. The replica takes no role meanwhile. Extend blocks, and keeps stored until the write has ended. If
// ctx ends first, Extend returns and the write goes on.
func (r *Replicator) Extend(ctx context.Context, id model.ShardID, end int64, lastEpoch int32, stored []byte) error {
	p := r.partition(id)
	if p == nil {
		return fmt.Errorf("this broker has no replica of %s", id)
	}

	e := &extension{p: p, done: make(chan error, 1)}
	ready := false
	p.locked(func() {
		p.currentImage() // This brings p.state up to date.
		ownEnd, ownEpoch, written := p.shard().Tail()
		unchanged := written && ownEnd == end && ownEpoch == lastEpoch
		ready = unchanged && !p.gone && !p.busy && p.state.Leader == cluster.NoLeader
		if ready {
			p.busy = true
		}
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
