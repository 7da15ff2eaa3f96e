package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/legacy"
	"millrace/kafka/recordbatch"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/packed"
)

const (
	retryPause = 250 * time.Millisecond
	// A fault that would stop a topic permanently, but might be transient, must be seen strikesMax times first.
	strikesMax  = 3
	strikePause = time.Second
	// A log may get about twice unreplicatedBytesMax ahead of its high watermark.
	unreplicatedBytesMax = 8 << 20
	// gapMax limits the offsets that are skipped at once. Every 2^31 of them need one empty append.
	gapMax = 1 << 44
)

// cursor is a fetcher's position in one partition.
type cursor struct {
	assignment
	fetcher *fetcher
	local   node.Partition

	placed    bool  // the following fields are valid
	end       int64 // the log end offset, including submitted appends
	next      int64 // the next offset to fetch; below end while the tail is being compared
	lastEpoch int32 // the source's leader epoch of the batch before next, or -1 if unknown
	tail      tail

	wanted, answered bool // whether this round requested it, and got an answer
	justPlaced       bool // whether this round placed it
	retryAt          time.Time
	strikes          int
	strikesAt        int64 // the value of end when the strikes were counted

	unreplicated int   // bytes since mark was set
	mark         int64 // an earlier value of end, which the high watermark must reach
}

// prepare reports whether the partition should be fetched now. If the cursor is not known to be at the log end, prepare places
// it, so that the tail is compared again.
func (c *cursor) prepare(now time.Time) bool {
	c.answered, c.justPlaced = false, false
	if now.Before(c.retryAt) || c.read().halt != "" {
		return false
	}
	n := c.fetcher.node
	ref := node.TopicRef{ID: c.id.Topic, ByID: true, Session: n.Access.Internal(), Operation: acl.Write}
	local, err := c.fetcher.lookup.Partition(ref, c.id.Partition)
	if err != nil || !local.Topic.Following() {
		return false
	}
	c.placed = c.placed && local.Shard == c.local.Shard && local.LeaderEpoch == c.local.LeaderEpoch && local.Shard.NextOffset() == c.end
	c.local = local
	if local.UnderMinISR {
		c.setProblem(node.ErrUnderMinISR)
		return false
	}
	if c.placed {
		c.noteEmpty(now)
		return true
	}
	end, _, idle := local.Shard.Tail()
	if !idle {
		return false
	}
	c.tail, err = readTail(local.Log(), end)
	if err != nil {
		c.fail(err)
		return false
	}
	c.placed, c.end, c.next, c.lastEpoch, c.mark = true, end, c.tail.from, -1, 0
	c.justPlaced = true
	c.fetcher.session.resend(c.at)
	c.noteEmpty(now)
	return true
}

// noteEmpty marks a compacted log without records as fresh, since no tombstone can be missing from it.
func (c *cursor) noteEmpty(now time.Time) {
	if c.local.Config.CleanupCompact {
		c.update(func(p *progress) {
			if c.end <= max(c.local.Shard.State().LogStart, p.sourceStart) {
				p.fresh = now
			}
		})
	}
}

// ahead reports whether the followers must catch up before more is fetched. Otherwise an initial copy would push them out of
// the ISR.
func (c *cursor) ahead() bool {
	if c.unreplicated < unreplicatedBytesMax {
		return false
	}
	if c.local.Shard.State().HighWatermark < c.mark {
		return true
	}
	c.unreplicated, c.mark = 0, c.end
	return false
}

// fail records an error and schedules a retry, which begins by comparing the tail.
func (c *cursor) fail(err error) {
	c.setProblem(err)
	c.wanted, c.placed, c.retryAt = false, false, time.Now().Add(retryPause)
}

// halt asks the copier to stop the topic permanently.
func (c *cursor) halt(format string, values ...any) {
	c.update(func(p *progress) { p.halt = fmt.Sprintf(format, values...) })
	c.wanted = false
}

// strike is like fail, but halts once the partition has failed strikesMax times without making progress.
func (c *cursor) strike(err error) {
	if c.strikesAt != c.end {
		c.strikes, c.strikesAt = 0, c.end
	}
	c.fail(err)
	c.retryAt = time.Now().Add(strikePause)
	c.fetcher.staleRoutes.Store(true)
	c.strikes++
	if c.strikes >= strikesMax {
		c.halt("%v", err)
	}
}

// diverged handles the source's report that the last fetched epoch ended at offset (KIP-320).
func (c *cursor) diverged(offset int64) {
	if offset < c.end {
		c.halt("the source's log diverges from the copy at offset %d, and the copy ends at %d", offset, c.end)
	} else {
		c.strike(fmt.Errorf("the source's log has changed its leader epochs before offset %d", c.end))
	}
}

// take stores the complete batches of a response.
func (c *cursor) take(p *kmsg.FetchResponseTopicPartition) {
	before := c.end
	var b recordbatch.Batch
	for rest := p.RecordBatches; c.wanted && recordbatch.Whole(rest); {
		size, err := c.fetcher.parse(&b, rest)
		if err == nil {
			err = b.CheckFetched()
		}
		if err == nil && b.End() > c.next {
			err = c.takeBatch(&b)
		}
		var bad *recordbatch.BatchError
		if errors.As(err, &bad) {
			c.strike(fmt.Errorf("the source's batch at offset %d cannot be copied: %w", c.next, err))
		} else if err != nil {
			c.fail(err)
		}
		rest, c.unreplicated = rest[size:], c.unreplicated+size
	}
	gain := c.end - before
	c.update(func(known *progress) {
		if known.sourceEnd >= 0 {
			gain -= p.HighWatermark - known.sourceEnd
		}
		known.sourceEnd = p.HighWatermark
	})
	c.fetcher.meter.gain.Add(gain)
	// Delete records only for a source whose log is known to continue ours.
	if c.wanted && c.next == c.end && p.HighWatermark >= c.end {
		c.followStart(p.LogStartOffset, p.HighWatermark)
	}
}

// oldMessagesMax limits what one compressed message of a source decompresses to.
const oldMessagesMax = 256 << 20

// parse reads the first batch of fetched records, and returns its size there. Messages from before Kafka 0.11 are converted to one.
func (f *fetcher) parse(b *recordbatch.Batch, records []byte) (size int, err error) {
	if !legacy.IsMessageSet(records) {
		return b.Parse(records)
	}
	records, size, err = f.converter.Stored(records, oldMessagesMax)
	if err == nil {
		_, err = b.Parse(records)
	}
	return size, err
}

// followStart records the source's log start offset, below which the copier then deletes.
//
// If a leader's first fetch finds the source's log empty, it keeps the records until the source is written to again. An empty
// log cannot be compared with ours. It is also what the source looks like after a migration, if this cluster's state was
// restored from before the promotion; the copy may then be the only one left.
func (c *cursor) followStart(start, end int64) {
	known, own := c.read(), c.local.Shard.State().LogStart
	firstDeletion := known.sourceStart < 0 && own < min(start, c.end)
	keeps := firstDeletion && start == end
	c.update(func(p *progress) {
		p.keeps = keeps
		if !keeps {
			p.sourceStart = start
		}
	})
	if !firstDeletion || keeps && known.keeps {
		return
	}
	text := "the source deleted records while the mirror was not following; they are deleted here too"
	if keeps {
		text = "the source has become empty while the mirror was not following; the records are kept here until it is written again"
	}
	c.fetcher.o.Logger.Warn(text, "topic", c.at.topic, "partition", c.id.Partition, "from_offset", own, "to_offset", min(start, c.end))
}

// takeBatch compares the part of a batch that the log already has, and appends the rest.
func (c *cursor) takeBatch(b *recordbatch.Batch) error {
	batches := c.fetcher.batches
	defer batches.Close()
	if c.next < c.end {
		offset, err := c.tail.firstDifference(batches, b, c.next)
		if err == nil && offset >= 0 {
			c.halt("the source's log diverges from the copy at offset %d or before, and the copy ends at %d", offset, c.end)
		}
		if err != nil || offset >= 0 {
			return err
		}
	}
	if b.End() > c.end {
		if (b.BaseOffset > c.end || b.Sparse()) && c.mayLackTombstones() {
			c.halt("the source has compacted its log from offset %d on while the copy was behind for longer than delete.retention.ms, "+
				"so tombstones or transaction markers may be missing", c.end)
			return nil
		}
		if err := c.append(b); err != nil {
			return err
		}
	}
	c.next, c.lastEpoch = b.End(), b.LeaderEpoch
	return nil
}

func (c *cursor) append(b *recordbatch.Batch) error {
	batches, a := c.fetcher.batches, new(engine.Append)
	batches.NotesFraming = c.fetcher.node.Image().Level >= cluster.LevelFraming
	if err := batches.Open(b, c.end, packed.Stored(c.config(), b.Codec())); err != nil {
		return err
	}
	if err := c.cover(b.BaseOffset); err != nil {
		return err
	}
	batches.Header(&a.Header)
	return c.submit(a, batches)
}

var errEarlierAppend = errors.New("an earlier append has failed, and is repeated")

// submit appends at c.end. The shard refuses if that is no longer its end, so a failed write never leaves a hole.
func (c *cursor) submit(a *engine.Append, e engine.Encoder) error {
	f, end := c.fetcher, a.Header.LastOffset+1
	a.Loop, a.Owner, a.Mirrored, a.ExpectedEpoch = f.sink, c, true, c.local.LeaderEpoch
	f.unwritten.Add(1)
	if err := c.local.Shard.Submit(a, e); err != nil {
		f.unwritten.Add(-1)
		if errors.Is(err, engine.ErrDiverged) { // No log differs. The append before this one has failed, and its error says why.
			return cmp.Or(c.read().problem, errEarlierAppend)
		}
		return err
	}
	c.end = end
	f.submitted++
	return nil
}

// Appended implements engine.Owner, and may run on any goroutine. After a failure, prepare notices that the log end differs
// from c.end.
func (c *cursor) Appended(a *engine.Append) {
	if a.Err != nil {
		c.setProblem(a.Err)
	}
	if c.fetcher.unwritten.Add(-1) == 0 {
		c.fetcher.written.raise()
	}
}

// noRecords is the encoder of an empty append.
type noRecords struct{}

func (noRecords) SizeBound() int                           { return model.HeaderSize }
func (noRecords) EncodeAppend(*model.Builder, int64) error { return nil }

// cover advances the log end to offset with empty appends.
func (c *cursor) cover(offset int64) error {
	if offset-c.end > gapMax {
		return fmt.Errorf("the source's log continues at offset %d, more than %d after the copy's end", offset, gapMax)
	}
	for c.end < offset {
		a := &engine.Append{Header: model.AppendHeader{
			Kind: model.KindEmpty, BaseOffset: c.end, LastOffset: min(offset, c.end+math.MaxInt32) - 1,
			BaseTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1,
		}}
		if err := c.submit(a, noRecords{}); err != nil {
			return err
		}
	}
	return nil
}

// pauseMax returns how long a compacted partition may be behind. Tombstones stay that long on the source.
func (c *cursor) pauseMax() time.Duration { return max(c.local.Config.DeleteRetention, 2*fetchWait) }

// mayLackTombstones reports whether the source may have purged a tombstone or a transaction marker that applies to a record of
// this log.
func (c *cursor) mayLackTombstones() bool {
	return c.local.Config.CleanupCompact && time.Since(c.read().fresh) > c.pauseMax()
}

// advance records a successful round whose request was sent at the time asked.
func (c *cursor) advance(asked time.Time) {
	c.update(func(p *progress) {
		p.problem = nil
		if c.next == c.end && c.end == p.sourceEnd {
			p.current, p.fresh, c.strikes = asked, asked, 0
		} else if p.current.IsZero() && asked.Sub(p.fresh) <= c.pauseMax() {
			p.fresh = asked
		}
	})
}

// relocate handles a source whose log, now spanning [start, end), does not have the cursor's offset or ended below ours.
func (c *cursor) relocate(ctx context.Context, start, end int64) {
	c.wanted = false
	switch {
	case end < c.end:
		c.strike(fmt.Errorf("the source's log diverges from the copy: it ends at offset %d, and the copy at %d", end, c.end))
	case start > c.end:
		if err := c.skipTo(ctx, start, end); err != nil {
			c.fail(err)
			return
		}
		fallthrough
	case start > c.next:
		c.next, c.lastEpoch = start, -1
		c.fetcher.session.resend(c.at)
	default:
		c.fail(errors.New("the source's leader has not caught up yet"))
	}
}

// isFirstLook reports whether no leader has seen the source's partition before, in which case the records that the source has
// deleted do not count as missed. An empty log does not prove that: the partition may have been empty when the mirror stopped,
// or when its data was backed up.
func (c *cursor) isFirstLook() bool {
	m := c.local.Topic.Mirror
	return c.end == 0 && c.read().sourceEnd < 0 && c.local.LeaderEpoch == m.EpochFloor && m.Version > c.fetcher.openedAt
}

// skipTo resumes copying at the start of the source's log, which is above our log end.
func (c *cursor) skipTo(ctx context.Context, start, end int64) error {
	f := c.fetcher
	if !c.isFirstLook() {
		missed := cluster.OffsetRange{Partition: c.id.Partition, From: c.end, To: start}
		note := cluster.MirrorNote{ID: c.id.Topic, Missed: []cluster.OffsetRange{missed}}
		if err := f.propose(ctx, cluster.NoteMirror{Topics: []cluster.MirrorNote{note}}); err != nil {
			return err
		}
		f.o.Logger.Warn("the source deleted records before they were mirrored", "topic", c.at.topic, "partition", c.id.Partition,
			"from_offset", missed.From, "to_offset", missed.To)
	}
	// The missed records may include the markers of open transactions. Abort those transactions, since their outcome is
	// unknown.
	markers := abortMarkers(c.local.Shard)
	if int64(len(markers)) > start-c.end {
		c.halt("the source deleted the offsets %d to %d, which may have ended open transactions", c.end, start-1)
		return errors.New("open transactions cannot be ended")
	}
	for _, m := range markers {
		a := &engine.Append{Header: m.Header()}
		a.Header.BaseOffset, a.Header.LastOffset = c.end, c.end
		if err := c.submit(a, m); err != nil {
			return err
		}
	}
	c.followStart(start, end)
	return c.cover(start)
}

// abortMarkers returns the markers that would abort a shard's open transactions.
func abortMarkers(shard *engine.Shard) (markers []*engine.Marker) {
	for _, p := range shard.Producers() {
		if p.TransactionStart >= 0 {
			markers = append(markers, &engine.Marker{
				ProducerID: p.ID, ProducerEpoch: p.Epoch, Overrides: true, Timestamp: time.Now().UnixMilli(),
			})
		}
	}
	return markers
}
