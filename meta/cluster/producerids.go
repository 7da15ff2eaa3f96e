package cluster

import (
	"context"
	"fmt"
	"math"
	"sync"
)

// ProducerIDBlock is how many producer IDs ProducerIDs reserves at once. A shutdown wastes the rest of a block, which is
// harmless with 63 bits.
const ProducerIDBlock = 1000

const producerIDsMax = 1_000_000 // per AllocateProducerIDs command

func (c AllocateProducerIDs) apply(t *transaction) []byte {
	switch {
	case c.Count <= 0 || c.Count > producerIDsMax:
		return AllocateProducerIDsResult{Outcome: Outcome{ErrInvalidRequest,
			fmt.Sprintf("%d producer ids were requested, but the count must be 1 to %d", c.Count, producerIDsMax)}}.append(nil)
	case t.next.nextProducerID > math.MaxInt64-int64(c.Count):
		return AllocateProducerIDsResult{Outcome: Outcome{ErrInvalidRequest, "producer ids are used up"}}.append(nil)
	}

	first := t.next.nextProducerID
	t.next.nextProducerID += int64(c.Count)
	return AllocateProducerIDsResult{First: first}.append(nil)
}

// NextProducerID returns the lowest producer id that this state has not given out.
func (i *Image) NextProducerID() int64 { return i.nextProducerID }

// ProducerIDs hands out single producer ids from blocks, so that only one in ProducerIDBlock costs a
// proposal. It is safe for concurrent use.
type ProducerIDs struct {
	client *Client
	refill chan struct{} // Holds one token, whose holder fetches the next block.

	mu        sync.Mutex
	next, end int64 // The IDs [next, end) are left of the current block.

	skip int64 // How many IDs to leave unused before the next block. The token of refill guards it.
}

// NewProducerIDs returns an allocator that reserves its blocks through client.
func NewProducerIDs(client *Client) *ProducerIDs {
	p := &ProducerIDs{client: client, refill: make(chan struct{}, 1)}
	p.refill <- struct{}{}
	return p
}

// Skip leaves count IDs unused before the next block.
func (p *ProducerIDs) Skip(count int64) {
	<-p.refill
	p.skip += count
	p.refill <- struct{}{}
}

// Next returns an ID that is unique in the cluster. When the current block is used up, it blocks on a proposal and may return
// that proposal's error or that of ctx.
func (p *ProducerIDs) Next(ctx context.Context) (int64, error) {
	if id, ok := p.take(); ok {
		return id, nil
	}

	select {
	case <-p.refill:
	case <-ctx.Done():
		return 0, fmt.Errorf("allocate producer id: %w", context.Cause(ctx))
	}
	id, err := p.takeFromNewBlock(ctx)
	p.refill <- struct{}{}
	return id, err
}

// take returns the next ID of the current block. It fails if the block is used up, or was reserved before a mirror started, whose
// source may have used the same IDs.
func (p *ProducerIDs) take() (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.next == p.end || p.next < p.client.Image().producerIDFloor {
		return 0, false
	}
	id := p.next
	p.next++
	return id, true
}

// takeFromNewBlock reserves a block through Raft, after the IDs to skip, and returns its first ID. It must be called with the
// refill token held. If another goroutine has refilled while the caller waited for that, it takes from that block instead.
func (p *ProducerIDs) takeFromNewBlock(ctx context.Context) (int64, error) {
	if id, ok := p.take(); ok {
		return id, nil
	}

	// One command reserves at most producerIDsMax IDs, so a long skip takes several.
	for {
		skipped := min(p.skip, producerIDsMax-ProducerIDBlock)
		result, err := p.client.AllocateProducerIDs(ctx, AllocateProducerIDs{Count: int32(skipped) + ProducerIDBlock})
		if err != nil {
			return 0, err
		}
		if err := result.Err(); err != nil {
			return 0, err
		}

		p.skip -= skipped
		if p.skip == 0 {
			return p.beginBlock(result.First + skipped), nil
		}
	}
}

// beginBlock installs a new block and returns its first ID.
func (p *ProducerIDs) beginBlock(first int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next, p.end = first+1, first+ProducerIDBlock
	return first
}
