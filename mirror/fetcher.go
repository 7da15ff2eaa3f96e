package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/kafka/legacy"
	"millrace/kafka/recordbatch"
	"millrace/meta/cluster"
	"millrace/node"
)

const (
	partitionBytesMax = 2 << 20
	fetchWait         = 500 * time.Millisecond
	// heldWait replaces fetchWait while some partition is left out of the request only until its followers have caught up.
	heldWait = 5 * time.Millisecond
	// topicIDVersion is the first version of Fetch that identifies topics by id.
	topicIDVersion = 13
)

// assignment is a partition with the epoch of its leader on the source.
type assignment struct {
	*mirrored
	sourceEpoch int32
}

// fetcher copies from one broker of the source. It keeps one Fetch in flight while the batches of the previous one are being
// written.
type fetcher struct {
	*copier
	source   *source
	broker   int32
	assigned atomic.Pointer[[]assignment] // a new list of assignments, or nil once it has been adopted
	cancel   context.CancelFunc
	ended    chan struct{}

	unwritten atomic.Int64 // appends that are submitted and not yet written
	written   signal
	dialed    atomic.Bool // the last Fetch went over a new connection
	submitted int64       // appends submitted so far

	cursors   map[topicPartition]*cursor
	names     map[model.TopicID]string // by the source's id
	session   session
	lookup    node.Lookup
	batches   *recordbatch.Copier
	converter legacy.Converter
	size      fetchSize
}

func startFetcher(c *copier, broker int32, list []assignment) *fetcher {
	f := &fetcher{copier: c, source: c.source, broker: broker, ended: make(chan struct{}), written: newSignal(),
		lookup: c.node.CachedLookup(), batches: recordbatch.NewCopier(c.o.Pool), size: fetchBytesFirst}
	f.assigned.Store(&list)
	ctx, cancel := context.WithCancel(c.ctx)
	f.cancel = cancel
	go func() {
		defer close(f.ended)
		for ctx.Err() == nil {
			f.round(ctx)
		}
	}()
	return f
}

func (f *fetcher) close() {
	f.cancel()
	<-f.ended
}

// adopt switches to a new list of assignments, keeping the cursors whose assignment is unchanged.
func (f *fetcher) adopt(list []assignment) {
	old := f.cursors
	f.cursors, f.names = make(map[topicPartition]*cursor, len(list)), map[model.TopicID]string{}
	for _, a := range list {
		c := old[a.at]
		if c == nil || c.assignment != a {
			c = &cursor{assignment: a, fetcher: f}
		}
		f.cursors[a.at], f.names[a.sourceID] = c, a.at.topic
	}
}

func (f *fetcher) round(ctx context.Context) {
	if list := f.assigned.Swap(nil); list != nil {
		f.adopt(*list)
	}
	asked, wait := time.Now(), fetchWait
	var wanted []*cursor
	for _, c := range f.cursors {
		c.wanted = c.prepare(asked)
		if c.wanted && c.ahead() {
			c.wanted, wait = false, heldWait
		}
		if c.wanted {
			wanted = append(wanted, c)
		}
	}
	if len(wanted) == 0 {
		sleep.For(ctx, min(wait, tick/5))
		return
	}
	response, err := f.fetch(ctx, wanted, wait)
	took := time.Since(asked)
	if f.dialed.Swap(false) || err != nil {
		f.distrust()
	}
	if err != nil {
		f.session.reset()
		if ctx.Err() == nil && !errors.Is(err, kerr.FetchSessionIDNotFound) && !errors.Is(err, kerr.InvalidFetchSessionEpoch) {
			f.fail(wanted, err)
		}
		return
	}
	onlyCompares := !slices.ContainsFunc(wanted, func(c *cursor) bool { return c.next == c.end })
	submitted := f.submitted
	for f.unwritten.Load() > 0 {
		select {
		case <-f.written:
		case <-ctx.Done():
			return
		}
	}
	bytes, lost := f.take(response)
	f.locate(ctx, lost)
	for _, c := range wanted {
		// A fetch session omits the partitions that have nothing new. A throttled response omits all partitions.
		if c.wanted && (c.answered || response.ThrottleMillis == 0 && response.SessionID != 0) {
			c.advance(asked)
		}
	}
	f.meter.bytes.Add(int64(bytes))
	f.size = f.size.after(bytes, took, response.ThrottleMillis > 0)
	// Do not throttle after a round that only compared tails. The pause could outlast the connection, which would force another
	// comparison and prevent any progress.
	if !onlyCompares || f.submitted != submitted {
		f.limiter.pay(ctx, bytes, asked)
	}
}

// distrust is called after a lost session or a new connection, which the client may open without any error. The source may have
// restarted with an older log meanwhile, so the cursors compare their tails again, except those whose comparison began with
// this round's request.
func (f *fetcher) distrust() {
	for _, c := range f.cursors {
		if !c.wanted || !c.justPlaced {
			c.wanted, c.placed = false, false
		}
	}
}

func (f *fetcher) fail(cursors []*cursor, err error) {
	for _, c := range cursors {
		c.fail(err)
	}
	f.staleRoutes.Store(true)
}

func (f *fetcher) fetch(ctx context.Context, wanted []*cursor, wait time.Duration) (*kmsg.FetchResponse, error) {
	request := f.session.request(wanted)
	request.MinBytes, request.MaxBytes, request.MaxWaitMillis = 1, min(int32(f.size), f.limiter.fetchBytes()), int32(wait.Milliseconds())
	response, err := ask[*kmsg.FetchResponse](context.WithValue(ctx, dialedKey{}, &f.dialed), f.source.broker(f.broker), request)
	if err != nil {
		return nil, err
	}
	if response.ErrorCode != 0 {
		return nil, codeError(response.ErrorCode, nil)
	}
	f.session.answered(response.SessionID)
	if response.Version < topicIDVersion && len(response.Topics) > 0 {
		f.confirmTopics(ctx, wanted)
	}
	return response, nil
}

// confirmTopics checks the topic ids after a response that identified topics only by name. It fails the cursors whose topic may
// have been recreated by then.
func (f *fetcher) confirmTopics(ctx context.Context, cursors []*cursor) {
	topics := map[string]*cluster.Topic{}
	for _, c := range cursors {
		topics[c.at.topic] = c.local.Topic
	}
	md, err := f.source.metadataFrom(ctx, f.source.broker(f.broker), metadataRequest(slices.Collect(maps.Keys(topics))))
	if err != nil {
		f.fail(cursors, err)
		return
	}
	for _, c := range cursors {
		if _, err := md.origin(c.local.Topic); err != nil {
			f.fail([]*cursor{c}, err)
		}
	}
}

// take stores a response, and returns the cursors whose offset the source does not have.
func (f *fetcher) take(response *kmsg.FetchResponse) (bytes int, lost []*cursor) {
	for _, t := range response.Topics {
		if response.Version >= topicIDVersion {
			t.Topic = f.names[t.TopicID]
		}
		for i := range t.Partitions {
			p := &t.Partitions[i]
			c := f.cursors[topicPartition{t.Topic, p.Partition}]
			bytes += len(p.RecordBatches)
			if c == nil || !c.wanted {
				continue
			}
			c.answered = true
			switch {
			case p.ErrorCode == kerr.OffsetOutOfRange.Code:
				lost = append(lost, c)
			case p.ErrorCode != 0:
				f.fail([]*cursor{c}, fmt.Errorf("fetch from the source: %w", codeError(p.ErrorCode, nil)))
			case p.DivergingEpoch.EndOffset >= 0 && p.DivergingEpoch.Epoch >= 0:
				c.diverged(p.DivergingEpoch.EndOffset)
			default:
				c.take(p)
				if c.wanted && p.HighWatermark < c.end {
					lost = append(lost, c)
				}
			}
		}
	}
	return bytes, lost
}

// locate fetches the source's start and end offsets for cursors that are out of range, and relocates them.
func (f *fetcher) locate(ctx context.Context, lost []*cursor) {
	if len(lost) == 0 {
		return
	}
	routes := map[topicPartition]route{}
	for _, c := range lost {
		routes[c.at] = route{f.broker, c.sourceEpoch}
	}
	starts, startErr := f.source.offsets(ctx, routes, logStart())
	ends, endErr := f.source.offsets(ctx, routes, highWatermark())
	f.confirmTopics(ctx, lost)
	for _, c := range lost {
		start, hasStart := starts[c.at]
		end, hasEnd := ends[c.at]
		switch {
		case !c.wanted:
		case !hasStart || !hasEnd:
			f.fail([]*cursor{c}, errors.Join(startErr, endErr))
		default:
			c.relocate(ctx, start, end)
		}
	}
}
