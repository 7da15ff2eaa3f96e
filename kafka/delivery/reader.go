package delivery

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/hotpath"
	"millrace/kafka/fetchcodec"
	"millrace/kafka/recordbatch"
	"millrace/meta/config"
	"millrace/node/queue"
	"millrace/node/tier"
	"millrace/node/work"
	"millrace/perf"
)

const (
	// claimsMax limits the separate ranges of one partition in a fetch. readsMax limits the reads of one Take, because each
	// read verifies a block.
	claimsMax = 32
	readsMax  = 2 * claimsMax
	// guessedRecordBytes is the assumed record size until a partition has been read.
	guessedRecordBytes = 256
	// hugeBytes is the size above which a read needs WithCodec. Few workers have that effort, so few such copies exist at once.
	hugeBytes = 2 << 20
	// giveWayMax limits how long a partition gives way to others because the caches have no room for it.
	giveWayMax = 5 * time.Second
)

// Effort is how much slow work a Take may do.
type Effort uint8

// The efforts.
const (
	OnLoop    Effort = iota // Does not block, and decompresses little.
	WithDisk                // May wait for the disk.
	WithCodec               // May also compress, decompress much, and copy huge records.
)

// Class returns the workers on which a Take with more effort than OnLoop must run.
func (e Effort) Class() work.Class {
	if e == WithCodec {
		return work.Busy
	}
	return work.Ordinary
}

// Fetch holds the limits and the results of one request. Take decrements the limits.
type Fetch struct {
	Member   string
	Records  int64
	Bytes    int  // the first record may be larger
	Whole    bool // Whether Records may be exceeded so that a packed append stays compressed.
	Consumer fetchcodec.Consumer
	// Budget reserves the memory for first records beyond Bytes, and reports whether it could.
	Budget interface{ Admits(bytes int) bool }
	// Insists says that only partitions with ErrNoRoom have records, so that the first of them is to push out another.
	Insists bool

	Batches  *perf.Buffer // nil before the first read; the caller releases it
	Acquired []queue.Claim
	// Isolation is the isolation of the acquired records. Unless it is queue.Shared, Records is 0.
	Isolation queue.Isolation
	// DecodedBytes is the size of the chunks and packed appends that its reads were the first to need.
	DecodedBytes int
	// EitherWayBytes is the uncompressed size of the records for which Consumer has decided between a slice and their whole batch.
	EitherWayBytes int

	released      int // the size of Batches at ReleaseBatches
	unpackedBytes int
}

// ReleaseBatches frees the batches of a fetch that takes no more records. Size stays the same.
func (f *Fetch) ReleaseBatches() {
	f.released = f.Size()
	f.Batches.Release()
	f.Batches = nil
}

// Size returns the bytes of all batches.
func (f *Fetch) Size() int {
	if f.Batches == nil {
		return f.released
	}
	return len(f.Batches.B)
}

// Reader acquires and encodes records. It belongs to one goroutine at a time, and allocates nothing in the steady state.
type Reader struct {
	Pool       *perf.Pool
	Thresholds *hotpath.Thresholds

	turn
	span    engine.Span
	in      recordbatch.Input
	result  recordbatch.Result
	claims  [claimsMax]queue.Claim
	unsent  []queue.Unsent
	aborted []model.Aborted

	unpacking  unpacking
	compressor *recordbatch.Compressor // only during a send that compresses
}

// turn is the state of one Take.
type turn struct {
	p         *Partition
	f         *Fetch
	effort    Effort
	topic     *config.Topic
	mode      fetchcodec.Mode
	lease     queue.Lease
	allowed   queue.Isolation
	isolation queue.Isolation // The isolation of the next available records.
	limit     int64
	committed bool
	at        int64 // the next offset to account for
	nextClaim int64 // the first offset of the claim after the current one
	own       int   // where the partition's ranges begin in f.Acquired
	reads     int
	full      bool
	gaveWay   bool
}

// Take acquires records of p and adds exactly those to f. It returns an error only if it got no records: ErrBusy, ErrNoRoom,
// ErrNeedsDisk, ErrNeedsCPU or an engine error. Waiting for the object store is not an error: the waiters are woken when the records
// arrive.
func (r *Reader) Take(p *Partition, at *Place, f *Fetch, effort Effort) (err error) {
	r.turn = turn{p: p, f: f, effort: effort, own: len(f.Acquired), topic: p.topic.Load()}
	r.mode = fetchcodec.Choose(r.topic.Compression, f.Consumer)
	if len(f.Acquired) == 0 {
		r.allowed = queue.Apart
	}
	for err == nil && !r.full && !r.delivered() {
		claims := r.acquire(at)
		if r.isolation == queue.Exclusive && r.allowed == queue.Apart {
			r.allowed = queue.Exclusive
			if p.group.holds(f.Member) {
				err = ErrBusy
			}
			continue
		}
		if len(claims) == 0 {
			break
		}
		r.unsent, r.at = r.unsent[:0], 0
		for i := range claims {
			c := &claims[i]
			r.nextClaim = math.MaxInt64
			if i+1 < len(claims) {
				r.nextClaim = claims[i+1].First
			}
			for r.at = max(r.at, c.First); r.at < c.Next && err == nil && !r.full; {
				err = r.step(c)
			}
			if r.at < c.Next {
				r.unsent = append(r.unsent, queue.Unsent{Range: queue.Range{First: r.at, Next: c.Next}})
			}
		}
		r.returnUnsent()
	}
	if r.delivered() && r.isolation != queue.Shared {
		f.Isolation, f.Records = r.isolation, 0
	}
	if r.delivered() && p.gaveWaySince.Load() != 0 {
		p.gaveWaySince.Store(0)
	}
	if r.delivered() || err == tier.ErrLoading {
		err = nil // The next fetch will hit the error again.
	}
	r.turn = turn{}
	return err
}

func (r *Reader) delivered() bool { return len(r.f.Acquired) > r.own }

func (r *Reader) acquire(at *Place) (claims []queue.Claim) {
	p := r.p
	r.isolation = queue.Shared
	defer p.unlock()
	if p.lock() {
		if !p.begun {
			p.begun = true
			p.service.save(p)
		}
		state := p.logState()
		r.lease, r.limit, r.committed = p.window.Lease(r.f.Member, p.service.now()), p.limitLocked(state), p.config.ReadCommitted
		p.window.Trim(state.LogStart)
		r.isolation = p.window.Isolation(r.limit)
		if r.isolation <= r.allowed {
			claims = p.window.Acquire(r.claims[:0], r.lease, r.f.Records, r.limit)
		}
	}
	p.lookedLocked(at)
	return claims
}

// returnUnsent returns the acquired but unsent records to the window. It wakes no waiter if nothing could be read, because that one
// would fail too.
func (r *Reader) returnUnsent() {
	if len(r.unsent) == 0 {
		return
	}
	p := r.p
	defer p.unlock()
	if p.lock() {
		p.window.ReturnUnsent(r.lease, r.unsent)
		if r.f.Size() > 0 || r.reads > readsMax || r.gaveWay || r.unsent[0].Absent {
			p.signalLocked()
		}
		// No acknowledgement will save this state, and after a restart the skipped offsets would count as lag.
		if r.unsent[0].Absent && !r.delivered() {
			p.service.save(p)
		}
	}
}

// Offers estimates how many bytes a Take would get, up to enough. Like Take, it counts as having checked the partition (see
// Place).
func (r *Reader) Offers(p *Partition, at *Place, f *Fetch, enough int) int {
	var offset, count, limit int64
	var state engine.State
	if p.lock() {
		state = p.logState()
		limit = p.limitLocked(state)
		offset, count = p.window.Next(limit)
		if count > 0 && count >= min(f.Records, p.window.Rules.LocksMax-p.window.Counts().Locked) {
			p.unlock()
			return enough
		}
	}
	p.lookedLocked(at)
	p.unlock()
	if count == 0 {
		return 0
	}
	defer r.span.Release()
	err := p.log().Read(&r.span, offset, limit, 2*enough, false)
	f.DecodedBytes += r.span.TakeDecoded()
	if err != nil || r.span.Remote() || r.span.EndsBelow(limit) {
		return enough
	}
	if limit < state.HighWatermark { // An open transaction is not available.
		r.span.EndBefore(limit)
	}
	stored := r.span.Len()
	if r.span.Limited() { // It may end far earlier, before a large record.
		stored = max(stored, 2*enough)
	}
	return int(int64(stored) * count / (limit - offset))
}

// step delivers or skips some offsets from r.at on, or sets r.full.
func (r *Reader) step(c *queue.Claim) error {
	defer r.span.Release()
	r.reads++
	if r.reads > readsMax || r.f.Bytes <= 0 && r.f.Size() > 0 {
		r.full = true
		return nil
	}
	if r.p.found.Shard.Reader().LacksRoom(r.at) && r.givesWay() {
		return ErrNoRoom
	}
	upTo, err := r.read(c.Next)
	h := &r.span.Header
	switch {
	case errors.Is(err, engine.ErrOffsetOutOfRange) && r.at < r.p.logState().LogStart:
		r.skip(min(r.p.logState().LogStart, c.Next))
	case err != nil:
		return err
	case r.span.Len() == 0: // compaction has removed the rest
		r.skip(upTo)
	case r.span.Offset > r.at:
		r.skip(r.span.Offset)
	case h.RecordCount == 0 || h.Kind != model.KindData || h.Flags&model.FlagTransactional != 0 && r.isAborted(h.ProducerID, h.BaseOffset):
		r.skip(h.LastOffset + 1)
	case h.Packed():
		return r.fallBack(r.sendPacked(c, upTo))
	default:
		return r.fallBack(r.sendDecoded(c, upTo))
	}
	return nil
}

// givesWay is called if a read would push a chunk or a packed append out of its cache before that is read to its end. It reports whether
// the fetch is to look for other records first. Partitions that took turns by the fetch would have a whole chunk decoded for each.
func (r *Reader) givesWay() bool {
	now := r.p.service.now()
	r.p.gaveWaySince.CompareAndSwap(0, int64(now))
	overdue := now-time.Duration(r.p.gaveWaySince.Load()) > giveWayMax
	r.gaveWay = len(r.f.Acquired) > 0 || !(r.f.Insists || overdue)
	return r.gaveWay
}

// fallBack suppresses the error for damaged local records if the next step can read them from the object store.
func (r *Reader) fallBack(err error) error {
	if err != nil && r.p.log().FallBack(&r.span, r.at, err) {
		return nil
	}
	return err
}

// read leases the stored bytes from r.at on into r.span, and returns the offset up to which they may be served.
func (r *Reader) read(next int64) (upTo int64, err error) {
	log, block := r.p.log(), r.effort > OnLoop
	// Get the aborted transactions before the records. The shard forgets a transaction once its records are deleted, but a span
	// would still hold those records.
	upTo, r.aborted = next, r.aborted[:0]
	if r.committed {
		r.aborted, upTo, err = log.AppendAborted(r.aborted, r.at, next, block)
	}
	recordBytes := r.p.recordBytes.Load()
	if recordBytes == 0 {
		recordBytes = guessedRecordBytes
	}
	size := int(min((upTo-r.at)*(recordBytes+recordBytes/2), int64(r.f.Bytes)))
	if err == nil {
		err = r.readSpan(log, upTo, size)
		r.f.DecodedBytes += r.span.TakeDecoded()
	}
	if errors.Is(err, engine.ErrNeedsLoad) || errors.Is(err, engine.ErrNoRoom) {
		err = ErrNeedsDisk
	}
	return upTo, err
}

// readSpan fills r.span. Only a fetch that has no records yet waits for room to decode a chunk in, and it lends its worker meanwhile.
// If that wait is in vain, ErrNeedsDisk has it look at all its partitions again.
func (r *Reader) readSpan(log tier.Log, upTo int64, size int) (err error) {
	block, empty := r.effort > OnLoop, len(r.f.Acquired) == 0
	r.span.IfFull = engine.SkipIfFull
	if empty {
		r.span.IfFull = engine.TryIfFull
	}

	read := func() { err = log.ReadUnlessStalled(&r.span, r.at, upTo, size, block) }
	if block && empty && log.Shard.Reader().LacksRoom(r.at) {
		r.p.service.o.Node.Work.Aside(r.effort.Class(), read)
	} else {
		read()
	}
	return err
}

func (r *Reader) isAborted(producerID, offset int64) bool {
	return slices.ContainsFunc(r.aborted, func(a model.Aborted) bool {
		return a.ProducerID == producerID && a.First <= offset && offset < a.Last
	})
}

// send sends the span's records from r.at up to upTo.
func (r *Reader) send(c *queue.Claim, upTo int64) error {
	before := r.f.Size()
	err := r.encode(upTo)
	if err == nil {
		r.sent(c, before)
	}
	return err
}

// encode adds the batches of the span from r.at up to upTo to the fetch, or nothing after an error.
func (r *Reader) encode(upTo int64) error {
	if r.span.Len() > hugeBytes && r.effort < WithCodec {
		return ErrNeedsCPU
	}

	before := r.f.Size()
	r.prepare(upTo, r.span.Len())
	err := engine.Guard(r)
	if err != nil {
		r.f.Batches.B = r.f.Batches.B[:before]
	}
	return err
}

// prepare sets r.in for the offsets from r.at up to upTo, and makes room for about so many bytes.
func (r *Reader) prepare(upTo int64, bytes int) {
	f := r.f
	r.in = recordbatch.Input{AtBlock: r.span.AtBlock, Header: r.span.Header, Identity: r.p.found.Shard.Identity(),
		From: r.at, UpTo: upTo, MaxBytes: f.Bytes, AtLeastOne: f.Size() == 0, Thresholds: r.Thresholds}
	if r.compressor != nil || r.mode == fetchcodec.Uncompressed {
		r.in.Mode = cmp.Or(r.mode, fetchcodec.AsProduced) // A large record is compressed also with AsStored.
	}
	r.reserve(min(bytes, f.Bytes))
}

// sent accounts for the batches that were encoded from a position on.
func (r *Reader) sent(c *queue.Claim, position int) {
	f := r.f
	from := r.at
	wanted := f.Records
	r.account(position, c.Deliveries)
	f.Bytes -= f.Size() - position
	if f.Records < wanted {
		r.p.recordBytes.Store(int64(f.Size()-position) / (wanted - f.Records))
	}
	r.full = r.at == from
}

// RunGuarded implements engine.Guarded.
func (r *Reader) RunGuarded() (err error) {
	r.in.Span = r.span.Bytes()
	if r.compressor != nil {
		r.f.Batches.B, err = r.compressor.AppendBatches(r.f.Batches.B, &r.in, &r.result)
	} else {
		r.f.Batches.B, err = recordbatch.AppendBatches(r.f.Batches.B, &r.in, &r.result)
	}
	r.in.Span = nil
	return err
}

// reserve makes room for more bytes in the fetch's buffer.
func (r *Reader) reserve(more int) {
	if old := r.f.Batches; old == nil {
		r.f.Batches = r.Pool.Get(more)
	} else if cap(old.B)-len(old.B) < more {
		r.f.Batches = r.Pool.Get(2*len(old.B) + more)
		r.f.Batches.B = append(r.f.Batches.B, old.B...)
		old.Release()
	}
}

// account scans the encoded batches from a position on. It removes control and aborted batches, and records the offsets of the
// others as delivered.
func (r *Reader) account(position int, deliveries int16) {
	b, kept, end := r.f.Batches.B, position, r.result.NextOffset
	for position < len(b) {
		batch := recordbatch.FirstServed(b[position:])
		position += len(batch)
		first, next, records := batch.Offsets()
		producerID, _, transactional := recordbatch.PeekTransactional(batch)
		switch {
		case records == 0 || batch.Control() || transactional && r.isAborted(producerID, first):
			continue
		case int64(records) == next-first:
			r.deliver(first, next, deliveries)
		case batch.Compressed(): // it has gaps: the next step finds them
			end, position = first, len(b)
			continue
		default:
			batch.Each(func(offset int64) { r.deliver(offset, offset+1, deliveries) })
		}
		if kept+len(batch) < position {
			copy(b[kept:], batch)
		}
		kept += len(batch)
	}
	r.f.Batches.B = b[:kept]
	r.skip(end)
}

func (r *Reader) deliver(first, next int64, deliveries int16) {
	r.skip(first)
	f := r.f
	if last := len(f.Acquired) - 1; r.delivered() && f.Acquired[last].Next == first && f.Acquired[last].Deliveries == deliveries {
		f.Acquired[last].Next = next
	} else {
		f.Acquired = append(f.Acquired, queue.Claim{Range: queue.Range{First: first, Next: next}, Deliveries: deliveries})
	}
	f.Records, r.at = f.Records-(next-first), next
}

// skip notes that there is nothing to deliver from r.at up to next.
func (r *Reader) skip(next int64) {
	next = min(next, r.limit)
	if next > r.at {
		r.unsent, r.at = append(r.unsent, queue.Unsent{Range: queue.Range{First: r.at, Next: next}, Absent: true}), next
	}
}
