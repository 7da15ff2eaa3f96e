package kafka

import (
	"errors"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/topicconfig"
	"millrace/kafka/errcode"
	"millrace/kafka/recordbatch"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/netio"
	"millrace/node"
	"millrace/node/work"
	"millrace/packed"
	"millrace/perf"
)

// Appending a request costs work for each of its bytes, and for each byte that they decompress to. An event loop does a few
// milliseconds of that work per request, and leaves the rest to a worker of class work.Busy. Later requests on the connection
// wait, so that batches stay in order.
//
// The unit of work is about a nanosecond: one per uncompressed byte, plus these for each record and partition.
const (
	recordWork    = 64
	partitionWork = 1024
)

// On a worker of class work.Busy, the batches of a request may decompress to expansionMax times their size, plus expansionSlack. A
// request that needs more is continued in work.Expanding. So a decompression bomb, which costs its sender next to nothing, delays
// only its like.
const (
	expansionMax   = 16
	expansionSlack = 2 << 20
)

// errNotOnLoop means that a batch must be appended by a worker, or by one of another class.
var errNotOnLoop = errors.New("batch is too much work for an event loop, or is queued behind one that is")

// producer appends the batches of Produce requests. Each loop has one, and a worker takes one from a pool.
type producer struct {
	server    *Server
	loop      *loop // nil on a worker
	lookup    *node.Lookup
	decoder   *recordbatch.Decoder
	batch     recordbatch.Batch
	limits    recordbatch.Limits
	charging  *exchange // The request that the decoder's memory is charged to.
	charged   int64     // The decoder's memory that is charged to the budget.
	overdraft int64     // The decoder's memory beyond the budget.
}

func newProducer(s *Server, l *loop) *producer {
	c := &producer{server: s, loop: l, lookup: new(s.node.Lookup())}
	if l != nil {
		c.lookup = &l.lookup
	}
	c.decoder = recordbatch.NewDecoder(s.o.Pool, c.charge)
	c.decoder.SetThresholds(s.thresholds)
	return c
}

// walk appends the rest of p. It returns false if p has to leave the loop.
func (c *producer) walk(p *produceRequest) bool {
	for {
		for ; p.partitionsLeft > 0; p.partitionsLeft-- {
			before := p.rest
			if !c.partition(p) {
				p.rest = before
				return false
			}
			p.e.keepLast(len(p.rest.Rest()))
		}
		if len(p.topics) > 0 {
			p.rest.SkipTags()
		}
		if p.topicsLeft == 0 {
			return true
		}
		p.topicsLeft--
		c.topic(p)
		p.e.keepLast(len(p.rest.Rest()))
	}
}

// topic parses the header of the next topic.
func (c *producer) topic(p *produceRequest) {
	t := produceTopic{nameFrom: len(p.names)}
	if p.e.version >= 13 {
		copy(t.id[:], p.rest.Take(len(t.id)))
	} else {
		name, _ := p.rest.NullableString()
		p.names = append(p.names, name...)
	}
	t.nameTo = len(p.names)
	p.topics = append(p.topics, t)
	p.partitionsLeft = p.rest.Array(1)
}

// partition appends the batch of one partition. It returns false without appending if the batch is too much work for a loop, or
// needs a newer cluster state or the transaction coordinator.
func (c *producer) partition(p *produceRequest) bool {
	s := produceSlot{partition: p.rest.Int32(), code: p.refusal, baseOffset: -1, appendTime: -1, logStart: -1}
	records, _ := p.rest.NullableBytes()
	p.rest.SkipTags()
	p.work += partitionWork
	if c.loop != nil && p.work > c.server.thresholds.LoopWorkMax {
		return false
	}
	t, first := &p.topics[len(p.topics)-1], &p.e.conn.first
	if first.refused != nil && s.code == errcode.None {
		s.code = first.refusal(p.ref(t), s.partition, records, p.e.Received)
	}
	if s.code == errcode.None {
		to, err := c.lookup.Partition(p.ref(t), s.partition)
		s.code = errcode.Of(err)
		if err == nil && !c.append(p, &s, to, records) {
			return false
		}
		if err != nil && c.loop != nil && c.server.partitionCatchUp.needed(p.e) {
			p.catchesUp = true
			return false
		}
		if s.code != errcode.None && (c.server.node.Clustered() || p.transactional || s.crowdedOut) {
			first.note(p.ref(t), &s, records)
		}
	}
	if c.loop == nil {
		perf.GiveWayAt(len(p.slots))
	}
	p.slots = append(p.slots, s)
	p.topics[len(p.topics)-1].slots++
	p.failed = p.failed || s.code != errcode.None
	return true
}

// append checks one batch and hands it to its shard.
func (c *producer) append(p *produceRequest, s *produceSlot, to node.Partition, records []byte) bool {
	a := c.newAppend(p)
	a.Owner, a.Slot, a.Deadline, a.Refusable = p, int32(len(p.slots)), p.diskDeadline, true
	a.ReceivedBytes = uint32(len(records))
	// Without a lease another broker may be about to lead, so acks=1 is treated as acks=all.
	a.RequireHighWatermark = p.acks == -1 || p.acks == 1 && c.server.node.CutOff()
	err := c.submit(p, s, to, records, a)
	if a.Crowds {
		p.crowding++
	}
	if err == nil {
		s.shard, s.lastOffset = to.Shard, a.Header.LastOffset
		p.pending++
		p.accepted += int64(len(records))
		t := &p.topics[len(p.topics)-1]
		t.found = to.Topic.ID
		t.accepted.add(&a.Header, len(records))
		return true
	}
	if c.loop != nil {
		c.loop.freeAppend(a)
	}
	p.enrols = err == engine.ErrNotEnrolled
	if p.enrols || err == errNotOnLoop {
		return false
	}
	s.code = c.server.codeOfAppend(to.Shard, err)
	s.message = err.Error()
	countRefusedAppend(to.Shard, s.code)
	if err == engine.ErrTooManyProducers {
		s.crowdedOut = true
		p.crowdedOut++
	}
	if s.code == errcode.MessageTooLarge && c.server.largeBatches.Due(time.Minute) {
		c.server.o.Logger.Warn("batch refused", "topic", to.Topic.Name, "err", s.message) // few clients show the message
	}
	return true
}

func (c *producer) newAppend(p *produceRequest) *engine.Append {
	if c.loop != nil {
		return c.loop.newAppend()
	}
	return &engine.Append{Loop: p.e.conn.loop.inbox.Index, ExpectedEpoch: -1}
}

// submit decodes a batch into its shard. The decoder is open only within the call.
func (c *producer) submit(p *produceRequest, s *produceSlot, to node.Partition, records []byte, a *engine.Append) error {
	shard, config := to.Shard, to.Config
	if err := c.server.node.CheckWritable(to.Topic); err != nil {
		return err
	}
	if to.UnderMinISR && a.RequireHighWatermark {
		return node.ErrUnderMinISR
	}
	if c.loop != nil && (p.work+int64(len(records)) > c.server.thresholds.LoopWorkMax || shard.Occupied()) {
		return errNotOnLoop
	}
	batch := &c.batch
	if err := batch.ParseProduced(records, config.MessageBytesMax); err != nil {
		p.work += int64(len(records))
		return err
	}
	if batch.Transactional() {
		if err := c.prepareTransactional(p, to, a); err != nil {
			return err
		}
	}
	if batch.Codec() == model.CodecZstd && p.e.version < 7 {
		return errZstdVersion
	}
	decoded := c.server.node.Config.DecodedLimit(config)
	c.limits = recordbatch.Limits{
		Now:                to.Shard.Store().AppendTime(c.server.o.Now()),
		RecordBytesMax:     int64(config.DecompressedMessageBytesMax),
		DecodedBytesMax:    decoded.Bytes,
		DecodedSetting:     decoded.Setting,
		KeyRequired:        config.CleanupCompact,
		LogAppendTime:      config.LogAppendTime,
		TimestampBeforeMax: config.TimestampBeforeMaxMS,
		TimestampAfterMax:  config.TimestampAfterMaxMS,
		Yields:             c.loop == nil,
		AllowTransactional: p.transactional,
	}
	if decoded.Bytes > c.server.node.Config.ProduceDecodedBytesMax {
		c.limits.PlainBytesMax = decoded.Bytes
	}
	if config.Keep > topicconfig.KeepNever && c.server.node.Image().Level >= cluster.LevelPacked {
		c.limits.Pack, c.limits.BatchBytesMax = packed.Stored(config, to.Topic.Name, batch.Codec()), config.MessageBytesMax
	}
	c.charging = p.e
	err := c.open(p, s)
	if err == nil {
		c.decoder.Header(&a.Header)
		view := shard.ConsumerCache().View()
		if c.loop != nil {
			err = shard.Submit(a, c.decoder) //path: decode: on the loop
			c.loop.net.Yield()
		} else {
			err = shard.SubmitLong(a, c.decoder) //path: decode: on a worker
		}
		if err != nil {
			err = c.listBadRecords(p, s, err)
		} else {
			c.cacheProduced(view, to, records, a)
		}
	}
	stored := int64(0)
	if err == nil && batch.Codec() != model.CodecNone {
		stored = min(int64(c.decoder.DecodedBytes()), int64(a.Header.Length))
		c.server.keepAdvice.note(c.server.o.Logger, to, batch, c.decoder.DecodedBytes(), p.metered)
	}
	c.decoder.Close()
	c.charging = nil
	// The decompressed records now wait to be written, so charge them. If they do not fit, no more requests are read anyway.
	p.e.Charge(stored)
	return err
}

// open opens and prepares the decoder on c.batch and counts the work. On a loop it may return errNotOnLoop.
func (c *producer) open(p *produceRequest, s *produceSlot) error {
	batch, limits, t := &c.batch, &c.limits, c.server.thresholds
	records := int64(batch.Count) * recordWork
	if c.loop != nil {
		compressed, packs := batch.Codec() != model.CodecNone, limits.Pack.Codec != model.CodecNone
		changesCodec := packs && limits.Pack.Codec != batch.Codec()
		if p.work+records >= t.LoopWorkMax || compressed && len(batch.Records) > t.LoopPackedMax || changesCodec {
			return errNotOnLoop
		}
		most := t.LoopDecodedMax
		if packs {
			most *= 2 // the records are only validated
		}
		most = min(most, t.LoopWorkMax-p.work-records)
		if most < limits.DecodedBytesMax {
			limits.UnpackBytesMax = most
		}
	} else if !p.expands && batch.Codec() != model.CodecNone {
		p.unpackCredit += expansionMax * int64(len(batch.Records))
		if most := max(p.unpackCredit+expansionSlack, 1); most < limits.DecodedBytesMax {
			limits.UnpackBytesMax = most
		}
	}
	err := c.decoder.Open(batch, limits)
	if limits.UnpackBytesMax > 0 && errors.Is(err, recordbatch.ErrTooLarge) || err == nil && c.loop != nil && c.decoder.Compresses() {
		p.demoted = c.loop == nil
		return errNotOnLoop
	}
	unpacked := int64(c.decoder.DecodedBytes())
	if err != nil && batch.Codec() != model.CodecNone { // A stream may be invalid only at its very end.
		unpacked = limits.UnpackBytesMax
	}
	p.work += records + unpacked
	if c.loop == nil && batch.Codec() != model.CodecNone {
		p.unpackCredit -= unpacked
	}
	if err != nil {
		return err
	}
	if err := c.decoder.Prepare(); err != nil {
		return c.listBadRecords(p, s, err)
	}
	return nil
}

// charge charges the decoder's memory to the budget for bytes in flight. A negative size releases it.
func (c *producer) charge(bytes int64) bool {
	switch {
	case bytes < 0:
		repaid := min(-bytes, c.overdraft)
		c.overdraft -= repaid
		c.charged -= -bytes - repaid
		c.charging.Uncharge(-bytes - repaid)
	case c.charging.Charge(bytes):
		c.charged += bytes
	case c.mayOverdraw(bytes):
		c.overdraft += bytes
	default:
		return false
	}
	return true
}

// mayOverdraw lets a batch exceed the memory budget if it is within the topic's limits but, together with its frame, would
// barely fit even an empty budget, so that a retry would fail again. Only one batch of one request may do so at a time.
func (c *producer) mayOverdraw(bytes int64) bool {
	e, queue := c.charging, c.server.node.Config.QueuedRequestBytesMax
	if e.overdrawn || c.loop != nil || int64(len(e.Frame))+c.charged+bytes <= queue-queue/8 {
		return c.overdraft > 0
	}
	e.overdrawn = c.server.overdrawn.CompareAndSwap(false, true)
	return e.overdrawn
}

// leave hands the rest of p to a worker, or makes p wait for the cluster state or the transaction coordinator.
func (l *loop) leave(p *produceRequest) {
	e := p.e
	at := len(e.body) - len(p.rest.Rest())
	e.retain()
	p.rest = wire.NewReader(e.body[at:], e.flexible())
	p.away = true
	e.conn.alone++
	if p.catchesUp {
		l.server.partitionCatchUp.then(func() { l.net.Post(p) })
		return
	}
	if p.enrols {
		p.enrols, p.enrolled = false, true
		l.server.enrolling.Go(p.enrol)
		return
	}
	p.leftAt = l.now()
	if p.expands {
		l.server.node.Work.Run(work.Expanding, p.runOnWorker)
		return
	}
	l.server.metrics.ProducesLeft.Add(1) //path: decode: begun on the loop, ended on a worker; if p.pending > 0
	l.server.node.Work.Run(work.Busy, p.runOnWorker)
}

func (p *produceRequest) runOnWorker() {
	l := p.e.conn.loop
	p.workerWait += time.Duration(l.now() - p.leftAt)
	c := l.server.producers.Get().(*producer)
	c.walk(p)
	l.server.producers.Put(c)
	l.net.Post(p)
}

// RunOnLoop takes p back after leave.
func (p *produceRequest) RunOnLoop(*netio.Loop) {
	c := p.e.conn
	p.away = false
	c.alone--
	done := p.done
	p.done = nil
	for done != nil {
		a := done
		done, a.Next = a.Next, nil
		p.finished(a)
	}
	switch {
	case p.demoted:
		p.demoted, p.expands = false, true
		c.loop.leave(p)
	case p.enrols: // A worker has stopped for the coordinator. Another attempt on the loop would only return the batch to a worker.
		c.loop.leave(p)
	case p.catchesUp || p.enrolled:
		p.catchesUp, p.enrolled = false, false
		c.quota.During(func() { c.loop.appendRest(p) })
	default:
		c.loop.submitted(p)
	}
	c.pump()
}
