package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// shareBatchMax is how many records consume holds at a time.
const shareBatchMax = 500

// shareFlags are the options of consume as a member of a share group.
type shareFlags struct {
	id          string
	acknowledge string
	status      kgo.AckStatus // Parsed from acknowledge.
}

func (f *shareFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.id, "share", "", "read as a member of this share `GROUP`, and acknowledge what was printed")
	cmd.Flags().StringVar(&f.acknowledge, "acknowledge", "accept", "with --share: accept, release (the record is redelivered, "+
		"and its delivery count rises) or reject (it becomes a dead letter)")
}

func (f *shareFlags) check(cmd *cobra.Command) error {
	if err := base.RefuseEmpty(cmd, "share"); err != nil {
		return err
	}
	if f.id == "" {
		if cmd.Flags().Changed("acknowledge") {
			return base.Usagef("--acknowledge is for reading in a share group: give --share")
		}
		return nil
	}
	f.status = map[string]kgo.AckStatus{"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject}[f.acknowledge]
	if f.status == 0 {
		return base.Usagef("--acknowledge %q must be accept, release or reject", f.acknowledge)
	}
	if follow, _ := cmd.Flags().GetBool("follow"); follow && f.status == kgo.AckRelease {
		return base.Usagef("--follow cannot be given with --acknowledge release: " +
			"the same records would be redelivered until they reach the delivery limit")
	}
	const (
		start     = "the group's config share.auto.offset.reset and `millrace group reset-offsets` say where it begins"
		isolation = "the group's config share.isolation.level sets the isolation level"
	)
	for _, c := range [][2]string{{"group", "--share names the group"}, {"partition", "the group assigns the partitions"},
		{"from", start}, {"from-beginning", start}, {"isolation-level", isolation}, {"read-committed", isolation}} {
		if cmd.Flags().Changed(c[0]) {
			return base.Usagef("--%s cannot be given with --share: %s", c[0], c[1])
		}
	}
	return nil
}

// sharing is one run of consume in a share group.
type sharing struct {
	*consumption
	flags    *shareFlags
	adm      *remote.Session
	timeout  time.Duration
	answered time.Time             // When the leaders of all unfinished partitions last reported the group's progress.
	refused  atomic.Pointer[error] // The error of a refused acknowledgement; set by the client.

	notes                     io.Writer
	taken                     int64     // Records delivered so far.
	lastTaken                 time.Time // When the last record arrived, or the run started.
	toldOfWait, toldOfLetters bool
}

func consumeShared(parent context.Context, a *base.App, topic string, f *consumeFlags) error {
	ctx, stop := base.Interruptible(parent)
	defer stop()
	lookup, err := f.client.Consumer(ctx)
	if err != nil {
		return err
	}
	defer lookup.Close()
	s := &sharing{flags: &f.share, adm: f.client.Session(lookup), timeout: max(f.client.Timeout, time.Second), answered: time.Now(),
		notes: a.Err, lastTaken: time.Now()}
	if f.quiet {
		s.notes = io.Discard
	}
	starts, ends, err := f.bounds(ctx, s.adm, topic, start{})
	if err != nil {
		return err
	}
	maps.DeleteFunc(ends, func(p int32, end int64) bool { return starts[p] >= end })
	switch view, err := viewGroup(ctx, s.adm, f.share.id); {
	case errors.Is(err, kerr.GroupIDNotFound):
		reset, _ := configValue(ctx, s.adm, kmsg.ConfigResourceTypeGroupConfig, f.share.id, "share.auto.offset.reset")
		if reset == "latest" && len(ends) > 0 {
			s.notef("is new and gets only records produced from now on; " +
				"for a group to get all records, set share.auto.offset.reset=earliest before its first use")
		}
	case err == nil && view.Type != typeShare:
		return fmt.Errorf("group %s is a %s group: read it with --group, or give --share another name", view.Group, view.Type)
	}
	batch := int64(shareBatchMax)
	if f.count > 0 {
		batch = min(batch, f.count) // Acquiring a record raises its delivery count even if it is not printed.
	}
	// The client outlives an interrupt, so that it can acknowledge the printed records and leave the group.
	client, err := f.client.Consumer(ctx, kgo.WithContext(context.WithoutCancel(ctx)), kgo.ShareGroup(f.share.id), kgo.ConsumeTopics(topic),
		kgo.FetchMaxWait(pollInterval), kgo.ShareMaxRecords(int32(batch)), kgo.ShareMaxRecordsStrict(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				s.refused.Store(&err)
			}
		}))
	if err != nil {
		return err
	}
	defer client.Close()
	s.consumption = newConsumption(a, topic, client, f, starts, ends)
	err = printRecords(ctx, a, s.consumption, f, s.run)
	if err == nil && s.taken > 0 {
		s.noteOutcome(ctx)
	}
	return err
}

// explain names the topic or the group, whichever the error is about.
func (s *sharing) explain(err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return remote.Explain(s.topic, err)
	}
	return explainGroup(s.flags.id, err)
}

func (s *sharing) run(ctx context.Context) error {
	for looked, lettersOpen := time.Now(), false; ; {
		poll, cancel := context.WithTimeout(ctx, pollInterval)
		began := time.Now()
		fetches := s.client.PollRecords(poll, int(min(s.left, shareBatchMax)))
		cancel()
		s.patience.wait(time.Since(began))
		records := fetches.Records()
		if err := s.deliver(context.WithoutCancel(ctx), records); err != nil {
			return err
		}
		if s.left > 0 {
			s.left -= int64(len(records))
			if s.left == 0 {
				return nil
			}
		}
		if ctx.Err() != nil {
			return s.interrupted()
		}
		for _, e := range fetches.Errors() {
			if !errors.Is(e.Err, context.DeadlineExceeded) && !kerr.IsRetriable(e.Err) {
				return s.explain(e.Err)
			}
		}
		if err := s.checkTopicID(ctx, fetches); err != nil {
			return err
		}
		if s.patience.roundOver() {
			if stall := s.stalled(ctx); s.follow {
				s.warnOfStall(stall)
			} else if stall != nil {
				return stall
			}
		}
		if time.Since(looked) < pollInterval {
			continue
		}
		if !s.follow {
			if done, err := s.drained(ctx); done || err != nil {
				return err
			}
		} else if s.flags.status == kgo.AckReject && (lettersOpen || s.lastTaken.After(looked)) {
			lettersOpen = s.noteLetters(ctx)
		}
		looked = time.Now()
	}
}

// stalled returns an error if the object store fails for a partition with unfinished records that no member holds, or if a
// leader cannot load a share-partition. Without --follow, drained reports the second case.
func (s *sharing) stalled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	rows, _ := describeQueues(ctx, s.adm, s.flags.id) // the fetches will report any error
	ends, unloaded := map[int32]int64{}, error(nil)
	for _, r := range rows {
		switch {
		case r.Topic != s.topic || r.Queue == nil:
		case r.fault != nil && s.follow:
			unloaded = s.explain(r.problem())
		case r.Current != nil && r.Lag != nil && r.Queue.Locked == 0:
			s.patience.next[r.Partition], ends[r.Partition] = *r.Current, *r.Current+*r.Lag-r.Queue.DeadLetters
		}
	}
	return cmp.Or(s.patience.stalled(ends), unloaded)
}

// problem returns the leader's description of the row's fault as an error.
func (r *groupLagRow) problem() error {
	return fmt.Errorf("%s:%d: %s", r.Topic, r.Partition, r.Queue.Problem)
}

// deliver prints records, and acknowledges them once the output is flushed. Records that could not be printed are released.
func (s *sharing) deliver(ctx context.Context, records []*kgo.Record) (err error) {
	if len(records) == 0 {
		return nil
	}
	for i := 0; i < len(records) && err == nil; i++ {
		err = s.write(s.decoder.decode(ctx, records[i]))
		s.progress.Add(len(records[i].Key) + len(records[i].Value))
	}
	if err == nil {
		err = s.out.Flush()
	}
	if err != nil {
		s.client.MarkAcks(kgo.AckRelease)
		return err
	}
	s.taken, s.lastTaken = s.taken+int64(len(records)), time.Now()
	if s.flags.status == kgo.AckRelease {
		s.finishPartitions(records)
	}
	s.client.MarkAcks(s.flags.status)
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	err = s.client.FlushAcks(ctx)
	if err == nil {
		if refused := s.refused.Swap(nil); refused != nil && !mayComeAgain(*refused) {
			err = *refused
		}
	}
	if err != nil {
		return fmt.Errorf("acknowledge in group %s: %w; the last printed records will be delivered again", escape.Label(s.flags.id), err)
	}
	return nil
}

// finishPartitions stops reading the partitions whose records are about to be released. Otherwise the same records would be
// redelivered immediately, up to their delivery limit.
func (s *sharing) finishPartitions(records []*kgo.Record) {
	partitions := map[int32]bool{}
	for _, r := range records {
		partitions[r.Partition] = true
		delete(s.ends, r.Partition)
	}
	s.client.PauseFetchPartitions(map[string][]int32{s.topic: slices.Collect(maps.Keys(partitions))})
}

// mayComeAgain reports whether an acknowledgement failed only because the lock or the leader was lost: the records are redelivered.
func mayComeAgain(err error) bool {
	var code *kerr.Error
	return !errors.As(err, &code) || code.Retriable || code == kerr.InvalidRecordState
}

// drained reports whether the group has finished all records that existed at the start, apart from pending dead letters.
func (s *sharing) drained(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	rows, err := describeQueues(ctx, s.adm, s.flags.id)
	joined := false
	for _, r := range rows {
		end, unfinished := s.ends[r.Partition]
		if r.Topic != s.topic {
			continue
		}
		joined = true
		if r.fault != nil && unfinished {
			if time.Since(s.answered) > s.timeout {
				err = r.problem()
			}
			return false, s.explain(err)
		}
		if r.Current != nil && *r.Current >= end || r.Lag != nil && (*r.Lag == 0 || r.Queue != nil && *r.Lag <= r.Queue.DeadLetters) {
			delete(s.ends, r.Partition)
		}
	}
	s.answered = time.Now()
	s.noteWait(rows)
	return joined && len(s.ends) == 0, s.explain(err)
}
