package recode

import (
	"math"
	"time"

	"millrace/engine"
	"millrace/internal/hotpath"
	"millrace/kafka/recordbatch"
	"millrace/perf"
)

// maker holds what a worker needs to make one piece after another.
type maker struct {
	span       engine.Span
	in         recordbatch.Input
	result     recordbatch.Result
	compressor recordbatch.Compressor
	out        []byte
	pieceBytes int

	next    int64 // With content, the result of surveying.
	content int
}

func newMaker(pool *perf.Pool, t *hotpath.Thresholds) *maker {
	m := new(maker)
	m.span.IfFull = engine.SkipIfFull
	m.in = recordbatch.Input{MaxBytes: math.MaxInt32, AtLeastOne: true, Yields: true, Thresholds: t}
	m.compressor.Pool = pool
	return m
}

// make makes a piece that the caller has moved to the state reading, and returns a lease on it. One that is needed is made even if the
// cache cannot keep it.
func (c *Cache) make(p *piece, needed bool) Piece {
	m := c.makers.Get().(*maker)
	defer c.makers.Put(m)
	defer m.release()

	found := m.read(&p.source, p.from)
	c.mu.Lock()
	if found {
		p.state = making
		p.next = m.next
		p.content = m.content
	}
	kept := found && c.resizeLocked(p, m.content)
	if kept {
		c.aheadLocked(&p.source, p.next, p.wanted-p.size())
	} else {
		c.dropLocked(p)
	}
	c.mu.Unlock()
	if !kept && !(found && needed) {
		return Piece{}
	}

	made := Piece{Buffer: m.recode(c.pool), Next: m.result.NextOffset, Content: m.content}
	c.recoded.Add(int64(m.content))
	if kept {
		made.entry = c.publish(p, made)
	}
	if made.Buffer == nil {
		return Piece{}
	}
	return made
}

// publish makes a piece ready, and returns it. It drops one that has failed, or has outgrown its room.
func (c *Cache) publish(p *piece, made Piece) *piece {
	c.mu.Lock()
	defer c.mu.Unlock()
	if made.Buffer == nil || !c.resizeLocked(p, cap(made.Buffer.B)) {
		c.dropLocked(p)
		return nil
	}

	made.Buffer.Retain()
	p.buffer = made.Buffer
	p.next = made.Next
	p.log.ratio = float64(len(p.buffer.B)) / float64(p.content)
	p.used = time.Now()
	p.state = ready
	p.queueIn(&c.unread)
	close(p.done)
	c.armLocked()
	return p
}

// read leases the stored bytes of the piece that begins at offset, and reports whether there are any to recode.
func (m *maker) read(s *Source, offset int64) bool {
	err := s.Log.ReadUnlessStalled(&m.span, offset, s.UpTo, s.PieceBytes, true /* block */)
	if err != nil || m.span.Len() == 0 {
		return false
	}

	in := &m.in
	in.Span = m.span.Bytes()
	in.AtBlock = m.span.AtBlock
	in.Header = m.span.Header
	in.Identity = s.Log.Shard.Identity()
	in.From, in.UpTo = offset, s.UpTo
	in.Mode = s.Mode
	in.NoZstd = s.NoZstd
	m.compressor.Method = s.Method

	m.pieceBytes = s.PieceBytes
	m.next = offset
	return engine.Guard((*surveying)(m)) == nil && m.next > offset
}

// surveying is a maker that finds where its piece ends.
type surveying maker

// RunGuarded implements engine.Guarded.
func (m *surveying) RunGuarded() error {
	if m.in.Recodes() {
		m.next, m.content = m.in.Reach(m.pieceBytes)
	}
	return nil
}

// recode returns the batches of the leased bytes as far as those are intact, or nil if there are none.
func (m *maker) recode(pool *perf.Pool) *perf.Buffer {
	b := pool.Get(m.content)
	m.out = b.B
	m.in.UpTo = m.next
	err := engine.Guard(m)
	b.B = m.out
	m.out = nil

	switch {
	case err != nil || len(b.B) == 0:
		b.Release()
		return nil
	case 2*len(b.B) > cap(b.B):
		return b
	}
	defer b.Release()
	small := pool.Get(len(b.B))
	small.B = append(small.B, b.B...)
	return small
}

// RunGuarded implements engine.Guarded.
func (m *maker) RunGuarded() (err error) {
	m.out, err = m.compressor.AppendBatches(m.out, &m.in, &m.result)
	return err
}

func (m *maker) release() {
	m.in.Span = nil
	m.span.Release()
}
