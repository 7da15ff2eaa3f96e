package topics

import (
	"math"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/mapping"
	"millrace/mqtt/stored"
	"millrace/node/partition"
)

const (
	// Isolation hides the records of open and aborted transactions from subscribers.
	Isolation = partition.ReadCommitted
	// LocateTimeout is how long a new subscription waits for a partition that has no leader.
	LocateTimeout = 2 * time.Second
)

// Feed is one partition as a loop sees it, on whichever node its leader is. Its records are those of node/partition, in
// which TimestampDelta holds the whole timestamp.
type Feed struct {
	ID       model.ShardID
	Topic    *cluster.Topic // nil if the topic has been deleted
	IsOpen   bool           // The topic's keys are MQTT topic names.
	Appender *Appender

	End   int64 // The highest high watermark seen.
	Epoch int32 // The highest leader epoch seen, or -1.
	// OpenAt is the first offset of the oldest open transaction as of the last FindEnds, or math.MaxInt64 if there is none.
	OpenAt int64

	// Live counts the readers that get their records from the tail, which runs while there are any. Readers update it.
	Live int
	// Next is the offset at which the tail continues. The reader that starts the tail sets it.
	Next int64

	catalog   *Catalog
	config    *config.Topic
	start     int64              // The log start offset as of the last RefreshExtent.
	waiting   bool               // The tail waits for a read or for the next turn.
	grown     int64              // The bytes tailed since the last Observer.RetentionAdvancing.
	held      []func()           // Callbacks of the readers that wait for an open transaction to end.
	summaries map[int64]*summary // by block
}

// CompareFeeds orders feeds as stored.CompareShards orders their partitions.
func CompareFeeds(a, b *Feed) int {
	if a == b {
		return 0
	}
	return stored.CompareShards(a.ID, b.ID)
}

// In reports whether a sorted list contains the feed.
func (f *Feed) In(sorted []*Feed) bool {
	if i := int(f.ID.Partition); i < len(sorted) && sorted[i] == f {
		return true
	}
	_, ok := slices.BinarySearchFunc(sorted, f, CompareFeeds)
	return ok
}

func (f *Feed) describe() {
	topic, p := f.catalog.Image.Partition(f.ID)
	f.Topic, f.IsOpen = nil, false
	if p != nil {
		f.Topic, f.config, f.IsOpen = topic, f.catalog.settings.For(topic.Name).Topic(topic.Configs), IsOpen(topic)
	}
}

// Catalog returns the catalog that the feed belongs to.
func (f *Feed) Catalog() *Catalog { return f.catalog }

// IsTable reports whether the topic is open and compacted, so that the last record of each key is a retained message.
func (f *Feed) IsTable() bool { return f.IsOpen && f.config.CleanupCompact }

// Expires reports whether retention may delete records of the feed that subscribers still need.
func (f *Feed) Expires() bool {
	return f.Topic != nil && f.config.CleanupDelete && f != f.catalog.Sessions
}

// At returns the position of an offset in the feed.
func (f *Feed) At(offset int64) stored.Position { return stored.At(f.ID, offset) }

// Note records a high watermark and a leader epoch that the leader has reported.
func (f *Feed) Note(end int64, epoch int32) { f.End, f.Epoch = max(f.End, end), max(f.Epoch, epoch) }

// Since returns where a reader starts in a feed that it was not following at the given time, in Unix milliseconds.
func (f *Feed) Since(ms int64) stored.Position {
	ms -= ClaimSlack.Milliseconds()
	if f.Topic.Created.UnixMilli() >= ms {
		return f.At(0)
	}
	return f.At(-ms)
}

// Resume returns where a reader that is restored from a stored state continues in the feed.
func (f *Feed) Resume(s *stored.State, claims stored.ClaimTimes) stored.Position {
	if p, ok := stored.Search(s.Positions, f.ID); ok {
		return p
	}
	// A state always has partition 0 of the topics that it followed, and omits other partitions whose offset is 0.
	first := model.ShardID{Topic: f.ID.Topic}
	if _, followed := stored.Search(s.Positions, first); followed {
		return f.At(0)
	}
	// The topic is new to the reader. Its records from before its first claim only count for a $kafka/ subscription.
	start := f.Since(s.SavedAt)
	direct := slices.ContainsFunc(s.Subscriptions, func(sub stored.Subscription) bool {
		topic, viaKafka := mapping.KafkaTopic(sub.Filter)
		return viaKafka && topic == f.Topic.Name
	})
	if claim, ok := stored.Find(claims, first); ok && !direct {
		start.Offset = min(start.Offset, claim.Offset) // Timestamps are negated, so this picks the later one.
	}
	return start
}

// read gets a page from the leader. As with Locate and Replay, the catalog is synced before done runs, so that it shows
// whether the topic was deleted.
func (f *Feed) read(offset int64, wait bool, cancelled *bool, done func(partition.Page, error)) {
	q := partition.ReadRequest{Shard: f.ID, Offset: offset, Isolation: Isolation, Wait: wait}
	f.catalog.partitions.Read(q, cancelled, func(p partition.Page, err error) {
		f.catalog.Sync()
		done(p, err)
	})
}

// Locate asks the leader to resolve a position in the feed to a valid offset. It retries until *cancelled.
func (f *Feed) Locate(p stored.Position, cancelled *bool, done func(partition.Location, error)) {
	f.catalog.partitions.Locate(partition.Position(p), cancelled, func(at partition.Location, err error) {
		f.catalog.Sync()
		done(at, err)
	})
}

// Replay visits the records from an offset on, as partition.Client.Replay does. done runs unless *cancelled.
func (f *Feed) Replay(from int64, cancelled *bool, visit func(*model.Record) bool, done func()) {
	f.catalog.partitions.Replay(partition.Position(f.At(from)), cancelled, visit, func() {
		f.catalog.Sync()
		if !*cancelled {
			done()
		}
	})
}

// oneAttempt returns a cancellation flag that is already set, which keeps read or Locate from retrying.
func oneAttempt() *bool { return new(true) }

// Extent returns the partition's range of offsets, as far as this node knows it.
func (f *Feed) Extent() stored.Extent {
	if at, ok := f.catalog.partitions.ReplicaEnd(f.ID); ok {
		return stored.Extent{Start: at.LogStart, End: max(f.End, at.HighWatermark, at.LogStart)}
	}
	return stored.Extent{Start: min(f.start, f.End), End: f.End}
}

// RefreshExtent updates Extent in the background by asking the leader, if this node has no replica of the partition.
func (f *Feed) RefreshExtent() {
	if _, ok := f.catalog.partitions.ReplicaEnd(f.ID); ok {
		return
	}
	f.Locate(f.At(math.MaxInt64), oneAttempt(), func(at partition.Location, err error) {
		if err == nil {
			f.start = at.LogStart
			f.Note(at.HighWatermark, at.LeaderEpoch)
		}
	})
}

// ReportOvertaken counts and logs records that retention deleted before a session had read them.
func (f *Feed) ReportOvertaken(records int64) {
	l := f.catalog.loop
	l.Metrics.Overtaken.Add(records)
	l.Warn("records were deleted before an MQTT session read them; raise the topic's retention to keep them",
		"topic", f.Topic.Name, "partition", f.ID.Partition, "records", records)
}

// FindEnds asks the leaders for the high watermarks of the feeds, which cover every message acknowledged so far. For a
// partition that does not answer within LocateTimeout, the result is a timestamp position for the time of the call.
func (c *Catalog) FindEnds(feeds []*Feed, done func([]stored.Position)) {
	ends, over := make([]stored.Position, len(feeds)), false
	all := &eventloop.Countdown{Left: 1, Then: func() {
		if !over {
			over = true
			done(ends)
		}
	}}
	for i, f := range feeds {
		if at, ok := c.partitions.TryEnd(f.ID); ok {
			f.Note(at.HighWatermark, at.LeaderEpoch)
			ends[i], f.OpenAt = f.At(at.HighWatermark), firstOpen(at)
			continue
		}
		ends[i] = f.At(-c.loop.Millis())
		all.Left++
		f.Locate(f.At(math.MaxInt64), &over, func(at partition.Location, err error) {
			if err == nil && !over {
				f.Note(at.HighWatermark, at.LeaderEpoch)
				ends[i].Offset, f.OpenAt = at.HighWatermark, firstOpen(at)
			}
			all.Done()
		})
	}
	if all.Left > 1 {
		c.loop.After(LocateTimeout, all.Then)
	}
	c.loop.Later(all.Done)
}

func firstOpen(at partition.Location) int64 {
	if at.LastStable < at.HighWatermark {
		return at.LastStable
	}
	return math.MaxInt64
}
