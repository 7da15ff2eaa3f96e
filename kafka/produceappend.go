package kafka

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/kafka/recordbatch"
	"millrace/meta/cluster"
	"millrace/node"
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
// only other requests that expand as much.
const (
	expansionMax   = 16
	expansionSlack = 2 << 20
)

// orderedRetriesVersion is the first version of Produce whose clients can be asked to retry a batch for the sake of its order; see
// producers.FirstBatches. kafkajs and sarama 1.45, which speak older ones, lose or repeat records when one partition of a request is
// refused. As in Kafka, their first batch gets in with any sequence.
const orderedRetriesVersion = 8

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
	charging  *produceRequest // The request that the decoder's memory is charged to.
	charged   int64           // The decoder's memory that is charged to the budget.
	overdraft int64           // The decoder's memory beyond the budget.
}

// newProducer returns the producer of l, or one for workers if l is nil.
func newProducer(s *Server, l *loop) *producer {
	c := &producer{server: s, loop: l, lookup: new(s.node.Lookup())}
	if l != nil {
		c.lookup = &l.lookup
	}
	c.decoder = recordbatch.NewDecoder(s.o.Pool, c.charge)
	c.decoder.SetThresholds(s.thresholds)
	return c
}

// walk appends the rest of p, and discards the frame as far as it has got. It returns false if it stops at a partition that needs a
// further turn, a worker of some class, memory, the transaction coordinator or a newer cluster state. The next walk continues there.
func (c *producer) walk(p *produceRequest) bool {
	for {
		for ; p.partitionsLeft > 0; p.partitionsLeft-- {
			before := p.rest
			handled := c.partition(p)
			if !handled {
				p.rest = before // The next walk parses this partition again.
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
// needs a further turn, memory, a newer cluster state or the transaction coordinator. Otherwise it adds the partition's slot to p, also
// for a refused batch.
func (c *producer) partition(p *produceRequest) bool {
	s := produceSlot{partition: p.rest.Int32(), code: p.refusal, baseOffset: -1, appendTime: -1, logStart: -1}
	records, _ := p.rest.NullableBytes()
	p.rest.SkipTags()

	p.work += partitionWork
	if c.loop != nil && p.work > c.server.thresholds.LoopWorkMax {
		return false
	}
	if c.loop != nil && p.grown >= int64(c.server.thresholds.RoundBytes) {
		p.usedItsTurn = true
		return false
	}

	t := &p.topics[len(p.topics)-1]
	if s.code == errcode.None {
		to, err := c.lookup.Partition(p.ref(t), s.partition)
		s.code = errcode.Of(err)
		if err == nil {
			handled := c.append(p, &s, to, records)
			if !handled {
				return false
			}
		} else if c.loop != nil && c.server.partitionCatchUp.needed(p.e) {
			p.catchesUp = true // The client may know a newer cluster state than this broker.
			return false
		} else if err == node.ErrNotLeader { // A leader that has lost its lease may get it back without an election.
			p.noteRefusal(c.server.node.Replica(to.Topic.ID, s.partition), records, s.code) //rule: a leader without a lease notes refusals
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

// append checks one batch and hands it to its shard, or records its refusal in s. It returns false if the batch must be tried again
// on a worker, with more memory, or after the transaction coordinator has answered. The result of an accepted batch arrives later, through
// p.Appended.
func (c *producer) append(p *produceRequest, s *produceSlot, to node.Partition, records []byte) bool {
	a := c.newAppend(p)
	a.Owner = p
	a.Slot = int32(len(p.slots))
	a.Deadline = p.diskDeadline
	a.Refusable = true // An unknown producer may get ErrTooManyProducers or ErrUnknownProducer.
	a.RetriesInOrder = p.e.version >= orderedRetriesVersion
	a.ReceivedBytes = uint32(len(records))
	// Without a lease another broker may be about to lead, so acks=1 is treated as acks=all.
	a.RequireHighWatermark = p.acks == acksAll || (p.acks == acksLeader && c.server.node.CutOff())

	err := c.submit(p, s, to, records, a)
	// The batch needs a new producer state while there are very many. noteCrowding reports the client.
	if a.Crowds {
		p.crowding++
	}
	if err == nil {
		s.shard = to.Shard
		s.lastOffset = a.Header.LastOffset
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
	// The batch would open a transaction in the shard, so the coordinator must be asked first (producetxn.go).
	p.enrols = err == engine.ErrNotEnrolled
	p.starved = errors.Is(err, recordbatch.ErrMemory)
	if p.enrols || p.starved || err == errNotOnLoop {
		return false
	}

	s.code = c.server.codeOfAppend(to.Shard, err)
	s.message = err.Error()
	s.routine = err == engine.ErrUnknownProducer
	if !s.routine {
		countRefusedAppend(to.Shard, s.code)
		p.noteRefusal(to.Shard, records, s.code)
	}
	if err == engine.ErrTooManyProducers {
		p.crowdedOut++
	}
	if s.code == errcode.MessageTooLarge && c.server.largeBatches.Due(time.Minute) {
		c.server.o.Logger.Warn("batch refused", "topic", to.Topic.Name, "err", s.message) // Few clients show the message.
	}
	return true
}

// noteRefusal tells a shard, which may be nil, of a refused batch that an idempotent producer will send again. Java does so in
// smaller batches after MESSAGE_TOO_LARGE.
func (p *produceRequest) noteRefusal(shard *engine.Shard, records []byte, code int16) {
	producerID, sequence, idempotent := recordbatch.PeekSequence(records)
	//rule: every retriable refusal is noted; off: code == errcode.MessageTooLarge
	retried := kerr.IsRetriable(errcode.AsError(code)) || code == errcode.MessageTooLarge
	if shard != nil && idempotent && retried && p.e.version >= orderedRetriesVersion {
		shard.NoteRefusal(producerID, sequence)
	}
}

func (c *producer) newAppend(p *produceRequest) *engine.Append {
	if c.loop != nil {
		return c.loop.newAppend()
	}
	return &engine.Append{Loop: p.e.conn.loop.inbox.Index, ExpectedEpoch: -1}
}

// submit validates a batch and decodes it into its shard, without waiting for the write. It returns errNotOnLoop, ErrMemory or
// engine.ErrNotEnrolled if the batch is to be tried again, and any other error to refuse it. The decoder is open only within the call.
func (c *producer) submit(p *produceRequest, s *produceSlot, to node.Partition, records []byte, a *engine.Append) error {
	shard := to.Shard
	config := to.Config
	if err := c.server.node.CheckWritable(to.Topic); err != nil {
		return err
	}
	if to.UnderMinISR && a.RequireHighWatermark {
		if store := shard.Store(); store.Full() { // The followers have most likely left for the same reason.
			return cmp.Or(store.Waiting(), node.ErrUnderMinISR)
		}
		return node.ErrUnderMinISR
	}
	// A shard is occupied while a worker submits to it, and a loop must not wait for that.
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
		Pack:               packed.Stored(config, batch.Codec()),
		BatchBytesMax:      config.MessageBytesMax,
		KeyRequired:        config.CleanupCompact,
		LogAppendTime:      config.LogAppendTime,
		TimestampBeforeMax: config.TimestampBeforeMaxMS,
		TimestampAfterMax:  config.TimestampAfterMaxMS,
		Yields:             c.loop == nil,
		AllowTransactional: p.transactional,
		NotesFraming:       c.server.node.Image().Level >= cluster.LevelFraming,
	}
	if decoded.Bytes > c.server.node.Config.ProduceDecodedBytesMax {
		c.limits.PlainBytesMax = decoded.Bytes
	}

	c.charging = p
	unpackCredit := p.unpackCredit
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
	}
	c.decoder.Close()
	c.charging = nil
	if errors.Is(err, recordbatch.ErrMemory) {
		p.unpackCredit = unpackCredit // The batch is not to blame.
	}

	// The decompressed records now wait to be written, so charge them.
	if p.e.Charge(stored) {
		p.storedCharged += stored
	} else {
		p.storedBeyond += stored
	}
	p.grown += max(stored-int64(len(records)), 0)
	return err
}

// open opens and prepares the decoder on c.batch and counts the work. It returns errNotOnLoop if the batch is too much work for a
// loop, or expands too much for a worker of class work.Busy. In the latter case it sets p.demoted, which moves the request to
// work.Expanding.
func (c *producer) open(p *produceRequest, s *produceSlot) error {
	batch := &c.batch
	limits := &c.limits
	t := c.server.thresholds
	onLoop := c.loop != nil
	compressed := batch.Codec() != model.CodecNone
	recordsWork := int64(batch.Count) * recordWork

	// The decompressed size is not known in advance, so decompression stops at what this goroutine can afford.
	if onLoop {
		packs := limits.Pack.Codec != model.CodecNone
		changesCodec := packs && limits.Pack.Codec != batch.Codec()
		slowToUnpack := compressed && len(batch.Records) > t.LoopPackedMax
		if p.work+recordsWork >= t.LoopWorkMax || slowToUnpack || changesCodec {
			return errNotOnLoop
		}

		affordable := t.LoopDecodedMax
		if packs {
			affordable *= 2 // Records that stay compressed are only validated.
		}
		affordable = min(affordable, t.LoopWorkMax-p.work-recordsWork)
		if affordable < limits.DecodedBytesMax {
			limits.UnpackBytesMax = affordable
		}
	} else if !p.expands && compressed {
		p.unpackCredit += expansionMax * int64(len(batch.Records))
		affordable := max(p.unpackCredit+expansionSlack, 1)
		if affordable < limits.DecodedBytesMax {
			limits.UnpackBytesMax = affordable
		}
	}

	err := c.decoder.Open(batch, limits)
	unaffordable := limits.UnpackBytesMax > 0 && errors.Is(err, recordbatch.ErrTooLarge)
	compressesOnLoop := err == nil && onLoop && c.decoder.Compresses()
	if unaffordable || compressesOnLoop {
		p.demoted = !onLoop
		return errNotOnLoop
	}

	unpacked := int64(c.decoder.DecodedBytes())
	if err != nil && compressed { // Assume the worst: a stream may be invalid only at its very end.
		unpacked = limits.UnpackBytesMax
	}
	p.work += recordsWork + unpacked
	if !onLoop && compressed {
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

// charge charges the decoder's memory to the budget for bytes in flight, and reports whether the decoder may use it. A negative size
// releases memory, the overdraft first.
func (c *producer) charge(bytes int64) bool {
	p := c.charging
	if bytes < 0 {
		repaid := min(-bytes, c.overdraft)
		released := -bytes - repaid
		c.overdraft -= repaid
		c.charged -= released
		p.e.Uncharge(released)
		return true
	}

	switch {
	case p.e.Charge(bytes):
		c.charged += bytes
	case p.e.overdrawn && p.storedBeyond <= overdrawnStoredMax:
		c.overdraft += bytes
	default:
		p.lacks = c.charged + bytes
		return false
	}
	return true
}
