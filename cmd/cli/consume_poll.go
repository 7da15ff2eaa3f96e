package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/search"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// consumption is one run of consume.
type consumption struct {
	topic     string
	topicID   kadm.TopicID
	idChecked time.Time
	client    *kgo.Client
	member    *membership     // nil without a group
	ends      map[int32]int64 // End offsets of the unfinished partitions; with follow, the last known ones.
	follow    bool
	committed bool  // the isolation level is read_committed
	left      int64 // Records still to print; 0 from the start means no limit.
	patience  *patience
	traffic   *remote.Transfers
	out       *bufio.Writer
	write     func(decodedRecord) error
	decoder   *recordDecoder
	query     *search.Query // nil if all records are printed
	unread    unreadRecords
	progress  *base.Progress

	warnings io.Writer
	warned   bool // Whether the current stall has been reported.
}

func newConsumption(a *base.App, topic string, client *kgo.Client, f *consumeFlags, starts, ends map[int32]int64) *consumption {
	s := f.client.Session(client)
	hint := func(topic string, partition int32, offset int64) (string, bool) {
		return askStoreHint(s, topic, partition, offset)
	}

	c := &consumption{
		topic: topic, topicID: f.topicID, idChecked: time.Now(), client: client,
		ends: ends, follow: f.follow, committed: f.committed, left: f.count,
		patience: newPatience(topic, f.client.Timeout, starts, hint),
		out:      bufio.NewWriterSize(a.Out, 1<<16),
		warnings: a.Err,
		query:    f.search.query,
	}
	c.traffic = f.client.Traffic()
	c.decoder = &recordDecoder{decodeFlags: &f.decode, warnings: a.Err, warned: map[string]bool{}}
	c.decoder.usesKeys = f.format == "json" || f.keySeparator != "" || f.search.text != ""
	c.write = c.writeLine(f.keySeparator, a.OutTerminal)
	if f.format == "json" {
		c.write = c.writeJSON(a.OutTerminal)
	}
	return c
}

func (c *consumption) run(ctx context.Context) error {
	started := true
	for {
		if c.member != nil {
			c.client.AllowRebalance()
		}
		poll, cancel := context.WithTimeout(ctx, pollInterval)
		began := time.Now()
		fetches := c.client.PollFetches(poll)
		cancel()
		c.noteWait(began)
		if ctx.Err() != nil {
			return c.interrupted()
		}
		if c.member != nil {
			var err error
			started, err = c.member.join(c)
			if err != nil {
				return err
			}
		}
		for iter := fetches.RecordIter(); !iter.Done(); {
			done, err := c.take(ctx, iter.Next())
			if err != nil || done {
				return err
			}
		}
		// Flush before the next poll, and before returning an error.
		if err := c.out.Flush(); err != nil {
			return err
		}
		if c.member != nil {
			if err := c.member.commit(ctx, c.client); err != nil {
				return err
			}
		}
		if !c.follow && fetches.NumRecords() == 0 {
			c.passRemoved(ctx)
		}
		if !c.follow && started && len(c.ends) == 0 {
			return nil
		}
		if err := c.fault(fetches); err != nil {
			return err
		}
		if err := c.checkTopicID(ctx, fetches); err != nil {
			return err
		}
		if c.follow {
			c.watch(fetches)
		}
	}
}

// noteWait counts a wait for the broker against the timeout. Only the time since a transfer last made progress counts.
func (c *consumption) noteWait(began time.Time) {
	waited := time.Since(began)
	idle := c.traffic.Idle(began)
	if idle < waited {
		c.patience.waited = 0
	}
	c.patience.wait(idle)
}

// watch warns, under --follow, when reading has stalled because the object store fails.
func (c *consumption) watch(fetches kgo.Fetches) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			c.ends[p.Partition] = max(c.ends[p.Partition], p.HighWatermark)
		}
	})
	if c.patience.roundOver() {
		c.warnOfStall(c.patience.stalled(c.ends))
	}
}

// warnOfStall reports a stall once, since --follow keeps waiting. A nil stall means that there is none.
func (c *consumption) warnOfStall(stall error) {
	if stall != nil && !c.warned {
		base.PrintError(c.warnings, fmt.Errorf("%w; still waiting", stall))
	}
	c.warned = stall != nil
}

func (c *consumption) interrupted() error {
	if c.follow {
		return nil // An interrupt is the normal way to end --follow.
	}
	return errors.New("interrupted before the end")
}

// checkTopicID fails if the topic was deleted and created again: the client would wait for the old one for ever.
func (c *consumption) checkTopicID(ctx context.Context, fetches kgo.Fetches) error {
	const interval = 5 * time.Second
	if fetches.NumRecords() > 0 || time.Since(c.idChecked) < interval || c.topicID == (kadm.TopicID{}) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*pollInterval)
	defer cancel()
	topics, _ := kadm.NewClient(c.client).ListTopics(ctx, c.topic) // the fetches will report any error
	c.idChecked = time.Now()
	if t, ok := topics[c.topic]; ok && t.Err == nil && t.ID != c.topicID {
		return fmt.Errorf("topic %s was deleted and created again: run the command again to read the new one", c.topic)
	}
	return nil
}

// fault returns the first error that is not retriable, or that has lasted too long.
func (c *consumption) fault(fetches kgo.Fetches) error {
	var fault error
	fetches.EachError(func(_ string, partition int32, err error) {
		if fault == nil && partition >= 0 {
			fault = c.patience.failed(partition, err)
		}
	})
	if fault == nil && !c.follow {
		fault = c.patience.over(c.ends)
	}
	return fault
}

// take prints one record. It returns true once --count is reached.
func (c *consumption) take(ctx context.Context, r *kgo.Record) (done bool, err error) {
	c.patience.advance(r.Partition, r.Offset+1)
	end, unfinished := c.ends[r.Partition]
	beyond := !c.follow && (!unfinished || r.Offset >= end)
	if !c.follow && unfinished && r.Offset >= end-1 {
		delete(c.ends, r.Partition)
	}
	if beyond {
		return false, nil
	}
	if r.Attrs.IsControl() {
		c.member.passed(r)
		return false, nil
	}
	decoded := c.decoder.decode(ctx, r)
	if !c.selects(decoded) {
		return false, nil
	}
	if err := c.write(decoded); err != nil {
		return true, err
	}
	c.progress.Add(len(r.Key) + len(r.Value))
	c.member.passed(r)
	if c.left > 0 {
		c.left--
		return c.left == 0, nil
	}
	return false, nil
}
