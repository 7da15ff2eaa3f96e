package offsetstopic

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/kafka/group"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/work"
)

const (
	// roundPause is the minimum time between two rounds of copying; commits for one partition within it are merged. After a
	// long round the pause is pauseFactor times the round's work, which limits the copy's use of a CPU.
	roundPause  = 100 * time.Millisecond
	pauseFactor = 9
	// pendingBytesMax is how much is encoded before it is written. A group is never split, so it may be exceeded.
	pendingBytesMax = 1 << 20
)

// writer copies groups to the topic for one leader epoch. Its methods may block until ctx is done.
type writer struct {
	groups   *group.Store
	loop     work.Loop
	contents *contents
	appender *partition.Appender[chan<- error] // Owned by loop. Only the last record of a write carries a channel.
}

// fill keeps the topic up to date. It returns only when ctx is done or the partition fails.
func (s *Service) fill(ctx context.Context, d duty) error {
	if n := s.o.Node; n.Clustered() { // Without a barrier, a lagging store would undo the previous leader's writes.
		if err := n.Raft.Barrier(ctx); err != nil {
			return fmt.Errorf("catch up with the cluster state: %w", err)
		}
	}
	if s.loop == nil {
		s.loop = work.NewSerial()
		s.client = s.o.Partitions.NewClient(s.loop, nil, nil)
	}
	w := &writer{groups: s.o.Groups, loop: s.loop, contents: newContents()}
	if err := w.load(ctx, s.client, d.shard); err != nil {
		return err
	}
	w.appender = partition.NewAppender(s.client, d.shard, w)
	w.appender.LeaderEpoch = d.epoch
	defer s.loop.Post(w.appender.Close)
	s.o.Logger.Info("filling "+node.OffsetsTopic, "leader_epoch", d.epoch, "groups_found", len(w.contents.groups))
	return w.follow(ctx)
}

// load reads the log into contents.
func (w *writer) load(ctx context.Context, client *partition.Client, shard model.ShardID) error {
	loaded, cancelled := make(chan struct{}), new(bool)
	w.loop.Post(func() {
		client.Replay(partition.Position{Shard: shard, Epoch: -1}, cancelled, func(r *model.Record) bool {
			if id, ok := groupOf(r.Key); ok {
				w.contents.note(id, record{r.Key, r.Value})
			}
			return true
		}, func() { close(loaded) })
	})
	select {
	case <-loaded:
		w.contents.merge()
		return nil
	case <-ctx.Done():
		w.loop.Post(func() { *cancelled = true })
		return ctx.Err()
	}
}

func (w *writer) follow(ctx context.Context) error {
	changes := make(chan struct{}, 1)
	watch := w.groups.Watch(func() {
		select {
		case changes <- struct{}{}:
		default:
		}
	})
	defer watch.Close()
	for ctx.Err() == nil {
		changed, all := watch.Take()
		ids := slices.Collect(maps.Keys(changed))
		if all {
			ids = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(w.groups.IDs(), maps.Keys(w.contents.groups)))))
		}
		worked, err := w.copy(ctx, ids)
		if err != nil {
			return err
		}
		sleep.For(ctx, max(roundPause, pauseFactor*worked))
		select {
		case <-changes:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// copy brings the log up to date for the given groups. It returns the time spent, not counting waits for the log.
func (w *writer) copy(ctx context.Context, ids []string) (worked time.Duration, err error) {
	for len(ids) > 0 && err == nil {
		var pending []record
		began := time.Now()
		for bytes := 0; len(ids) > 0 && bytes < pendingBytesMax; ids = ids[1:] {
			for _, r := range w.contents.update(ids[0], recordsOf(w.groups, ids[0])) {
				pending, bytes = append(pending, r), bytes+len(r.key)+len(r.value)
			}
		}
		worked += time.Since(began)
		if len(pending) > 0 {
			err = w.write(ctx, pending)
		}
	}
	return worked, err
}

// write returns when the high watermark has passed the records.
func (w *writer) write(ctx context.Context, records []record) error {
	written, now := make(chan error, 1), time.Now().UnixMilli()
	w.loop.Post(func() {
		for i, r := range records {
			var last chan<- error
			if i == len(records)-1 {
				last = written
			}
			w.appender.Add(&model.Record{Key: r.key, Value: r.value, TimestampDelta: now}, last)
		}
	})
	select {
	case err := <-written:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Done implements partition.Owner. If a record fails, all later ones fail too, so the last one reports for the whole write.
func (*writer) Done(last chan<- error, _ int, _ int64, err error) {
	if last != nil {
		last <- err
	}
}

// Volatile implements partition.Owner: the records are copies of the cluster state.
func (*writer) Volatile(chan<- error) bool { return true }

// Expendable implements partition.Owner: records wait for space.
func (*writer) Expendable(chan<- error) bool { return false }

// Prepare implements partition.Owner.
func (*writer) Prepare() {}

// Committed implements partition.Owner.
func (*writer) Committed(partition.Page) {}
