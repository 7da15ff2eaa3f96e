package partition

import (
	"context"
	"errors"
	"slices"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/netio"
	"millrace/node"
	"millrace/node/rpc"
	"millrace/node/tier"
	"millrace/node/work"
)

// Client gives one loop access to all partitions.
type Client struct {
	node     *node.Node
	loop     work.Loop
	net      *netio.Loop // nil unless loop is an event loop
	sink     int         // the engine's index of this loop
	advanced func(model.ShardID) bool
	lookup   node.Lookup
	reader   Reader
}

// NewClient returns a client for loop; any goroutine may call it. net is the event loop that loop runs on, or nil if there is
// none. advanced runs on the loop when a partition that Tail has read changes, and reports whether to keep watching it. It may
// be nil if Tail is not used.
func (s *Service) NewClient(loop work.Loop, net *netio.Loop, advanced func(model.ShardID) bool) *Client {
	n := s.o.Node
	c := &Client{node: n, loop: loop, net: net, advanced: advanced, lookup: n.CachedLookup()}
	if net == nil {
		c.sink = n.AddSink(postingSink{c})
	} else {
		inbox := n.NewInbox(func(shards []*engine.Shard) {
			for _, sh := range shards {
				c.onAdvance(sh)
			}
		})
		inbox.Loop, c.sink = net, inbox.Index
	}
	return c
}

// postingSink is node.Inbox for a loop that is not an event loop.
type postingSink struct{ *Client }

// Complete implements engine.Sink.
func (s postingSink) Complete(done *engine.Append, advanced []*engine.Shard) {
	shards := slices.Clone(advanced)
	s.loop.Post(func() {
		for done != nil {
			a := done
			done, a.Next = a.Next, nil
			a.Owner.Appended(a)
		}
		for _, shard := range shards {
			s.onAdvance(shard)
		}
	})
}

func (c *Client) onAdvance(shard *engine.Shard) {
	if !c.advanced(shard.ID()) {
		shard.Unwatch(c.sink)
	}
}

func (c *Client) find(id model.ShardID) (node.Partition, error) {
	return c.lookup.Partition(c.node.OwnRef(id.Topic), id.Partition)
}

// readable returns the shard if this node leads it and its high watermark covers all that earlier leaders committed.
func (c *Client) readable(id model.ShardID) *engine.Shard {
	if p, err := c.find(id); err == nil {
		if state, err := p.State(p.LeaderEpoch); err == nil && c.node.VouchesFor(p.Shard, state) {
			return p.Shard
		}
	}
	return nil
}

// replaceable reports whether a replica that is faulty, or may soon be, has a peer that is eligible to lead in its place. Callers
// then wait for that peer, rather than refuse or skip records.
func (c *Client) replaceable(shard *engine.Shard) bool {
	_, p := c.node.Image().Partition(shard.ID())
	return (shard.Fault() != nil || shard.Store().AwaitsVerdict()) && p != nil && p.OtherEligible(c.node.ID) &&
		(c.node.Replication == nil || !c.node.Replication.StaysFull(shard.ID()))
}

// TryRead reads a page into buffer. It succeeds only if this node leads the partition and can read the page without waiting for
// the disk or decompressing much. Otherwise use Read.
func (c *Client) TryRead(id model.ShardID, offset int64, isolation Isolation, buffer []byte) (Page, bool) {
	return c.tryRead(c.readable(id), offset, isolation, buffer)
}

// Tail is like TryRead, but also watches the partition, so that the loop is notified of any record beyond the page's limit.
func (c *Client) Tail(id model.ShardID, offset int64, isolation Isolation, buffer []byte) (Page, bool) {
	shard := c.readable(id)
	if shard != nil {
		shard.Watch(c.sink)
	}
	return c.tryRead(shard, offset, isolation, buffer)
}

func (c *Client) tryRead(shard *engine.Shard, offset int64, isolation Isolation, buffer []byte) (Page, bool) {
	if shard == nil {
		return Page{Records: buffer[:0]}, false
	}
	p, err := c.reader.page(c.node.Log(shard), Scan{From: offset, Isolation: isolation, UnpackBytesMax: loopUnpackBytesMax}, buffer)
	return p, err == nil
}

// Read gets a page from the leader, retrying like rpc.Method.Ask. The leader logs and skips damaged records.
func (c *Client) Read(q ReadRequest, cancelled *bool, done func(Page, error)) {
	ReadCall.Ask(c.node.RPC, c.loop, c.node.RPC.Leader(q.Shard), q, cancelled, func(p Page, err error) {
		p.From = q.Offset
		done(p, err)
	})
}

// TryEnd returns the location of the high watermark, without LogEnd, if this node leads the partition.
func (c *Client) TryEnd(id model.ShardID) (Location, bool) {
	if shard := c.readable(id); shard != nil {
		return endOf(c.node.Log(shard)), true
	}
	return Location{}, false
}

// ReplicaEnd is TryEnd for any replica on this node, however far behind. It is for reports of lag.
func (c *Client) ReplicaEnd(id model.ShardID) (Location, bool) {
	if shard := c.node.Replica(id.Topic, id.Partition); shard != nil {
		return endOf(c.node.Log(shard)), true
	}
	return Location{}, false
}

// Locate asks the leader to resolve a position, retrying like rpc.Method.Ask.
func (c *Client) Locate(p Position, cancelled *bool, done func(Location, error)) {
	if shard := c.readable(p.Shard); shard != nil && p.Offset >= 0 {
		c.loop.Later(func() { done(locateOffset(c.node.Log(shard), p), nil) })
		return
	}
	LocateCall.Ask(c.node.RPC, c.loop, c.node.RPC.Leader(p.Shard), p, cancelled, done)
}

// Replay visits the records from a position up to the log end, until visit returns false. It waits for appends in flight,
// so it finds any record that a fenced node may have sent, and it does not wait for open transactions. Unless *cancelled,
// it then calls done.
func (c *Client) Replay(from Position, cancelled *bool, visit func(*model.Record) bool, done func()) {
	var read func(offset, end int64, epoch int32)
	read = func(offset, end int64, epoch int32) {
		if *cancelled {
			return
		}
		if offset >= end {
			done()
			return
		}
		c.Read(ReadRequest{Shard: from.Shard, Offset: offset, Isolation: ReadUncommitted, Wait: true}, cancelled, func(p Page, err error) {
			if err == nil && p.Next == offset { // the write that is awaited may have failed
				c.Replay(Position{from.Shard, offset, -1}, cancelled, visit, done)
				return
			}
			if err != nil || p.LeaderEpoch != epoch { // a new leader may not have the uncommitted records
				end = min(end, p.HighWatermark)
			}
			var record model.Record
			for !*cancelled && end > 0 && NextRecord(&p.Records, &record) {
				if !visit(&record) {
					end = 0
				}
			}
			read(p.Next, end, epoch)
		})
	}
	// Use a call even on the leader, so that it is ordered with the appends from other nodes.
	LocateCall.Ask(c.node.RPC, c.loop, c.node.RPC.Leader(from.Shard), from, cancelled, func(at Location, _ error) {
		read(at.Offset, at.LogEnd, at.LeaderEpoch)
	})
}

func endOf(log tier.Log) Location {
	state := log.State()
	return Location{Offset: state.HighWatermark, LogStart: state.LogStart, LastStable: state.LastStable,
		HighWatermark: state.HighWatermark, LeaderEpoch: state.LeaderEpoch}
}

func locateOffset(log tier.Log, p Position) Location {
	at := endOf(log)
	at.Offset, at.LogEnd = min(at.Offset, p.Offset), log.Shard.NextOffset()
	if _, end := log.Shard.EndOffsetForEpoch(p.Epoch); end >= 0 {
		at.Offset = min(at.Offset, end)
	}
	return at
}

// locateTime finds the first record at or after a timestamp. It blocks.
func locateTime(ctx context.Context, log tier.Log, unixMilli int64) (Location, error) {
	at := endOf(log)
	at.LogEnd = log.Shard.NextOffset()
	found, err := log.OffsetForTimestamp(ctx, unixMilli)
	if err != nil {
		return at, errors.Join(rpc.ErrRetry, err)
	}
	if found != nil {
		at.Offset = min(at.Offset, found.Offset)
	}
	return at, nil
}
