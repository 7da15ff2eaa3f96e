package delivery

import (
	"bytes"
	"sync"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/fifo"
	"millrace/packed"
)

// Limits on the cache. The newest entry may exceed them.
const (
	unpackedBytesMax   = 32 << 20
	unpackedAppendsMax = 4096
)

// unpackedCache holds the decompressed content of packed appends, so that several fetches can take slices of one. It evicts the
// oldest first.
type unpackedCache struct {
	bytesMax int

	mu       sync.Mutex
	contents map[appendID][]byte // never changed
	order    fifo.Queue[appendID]
	bytes    int
}

// appendID identifies an append. The header distinguishes it from one that replaced it through truncation or compaction.
type appendID struct {
	shard  model.ShardID
	header model.AppendHeader
}

// get returns the content of the append that begins a span. Without unpack, a miss is ErrNeedsCPU.
func (c *unpackedCache) get(shard model.ShardID, span *engine.Span, unpack bool) ([]byte, error) {
	id := appendID{shard, span.Header}
	c.mu.Lock()
	content := c.contents[id]
	c.mu.Unlock()
	if content != nil {
		return content, nil
	}
	if !unpack {
		return nil, ErrNeedsCPU
	}
	job := &unpacking{span: span}
	defer job.unpacker.Release()
	if err := engine.Guard(job); err != nil {
		return nil, err
	}
	content = bytes.Clone(job.content)
	c.put(id, content)
	return content, nil
}

func (c *unpackedCache) put(id appendID, content []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.contents == nil {
		c.contents = map[appendID][]byte{}
	} else if c.contents[id] != nil {
		return
	}
	for c.order.Len() > 0 && (c.bytes+len(content) > c.bytesMax || c.order.Len() >= unpackedAppendsMax) {
		oldest := c.order.Take(0)
		c.bytes -= len(c.contents[oldest])
		delete(c.contents, oldest)
	}
	c.contents[id], c.bytes = content, c.bytes+len(content)
	c.order.Push(id)
}

type unpacking struct {
	span     *engine.Span
	unpacker packed.Unpacker
	content  []byte
}

// RunGuarded implements engine.Guarded.
func (u *unpacking) RunGuarded() error {
	body, err := u.span.Header.Body(u.span.Bytes())
	if err == nil {
		u.content, err = u.unpacker.Content(&u.span.Header, body)
	}
	return err
}
