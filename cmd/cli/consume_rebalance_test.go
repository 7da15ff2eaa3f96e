package cli

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	bt "millrace/test/brokertest"
)

// gatedReader is a run of consume --group whose JoinGroup can be delayed. Its group is named like its topic.
type gatedReader struct {
	*testing.T
	broker *bt.Broker
	conn   *bt.Conn
	topic  bt.Topic
	gate   bt.JoinGate
	ended  chan struct{}

	mu      sync.Mutex
	printed strings.Builder
	pause   time.Duration // of each write
}

func newGatedReader(t *testing.T) *gatedReader {
	bt.Long(t)
	b := bt.StartForConsumers(t)
	return &gatedReader{T: t, broker: b, conn: bt.Dial(t, b.Addr), topic: b.NewTopic(t, 1, nil), ended: make(chan struct{})}
}

// start returns once the reader has its partition.
func (r *gatedReader) start(from startKind, follow bool) {
	flags := &consumeFlags{follow: follow, group: groupFlags{id: r.topic.Name},
		client: remote.Flags{Brokers: []string{r.broker.Addr}, Timeout: bt.Patience, Cmd: &cobra.Command{}}}
	opts := []kgo.Opt{kgo.Dialer(r.gate.Dial), kgo.HeartbeatInterval(100 * time.Millisecond), kgo.RebalanceTimeout(3 * time.Second),
		kgo.FetchMaxPartitionBytes(1), kgo.FetchMaxWait(100 * time.Millisecond)}
	go func() {
		defer close(r.ended)
		if err := consumeInGroup(r.Context(), &base.App{Out: r, Err: io.Discard}, r.topic.Name, flags, start{kind: from}, opts); err != nil {
			r.Error(err)
		}
	}()
	r.Cleanup(func() { <-r.ended })
	r.awaitStable(1)
}

func (r *gatedReader) Write(b []byte) (int, error) {
	r.mu.Lock()
	pause := r.pause
	r.printed.Write(b)
	r.mu.Unlock()
	time.Sleep(pause)
	return len(b), nil
}

func (r *gatedReader) output() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.printed.String()
}

func (r *gatedReader) awaitStable(members int) {
	bt.Eventually(r, "the group is stable", func() bool {
		g := r.conn.DescribeGroup(5, r.topic.Name)
		return g.State == "Stable" && len(g.Members) == members
	})
}

func (r *gatedReader) produce(value string) int64 {
	return r.conn.MustProduce(r.topic, 0, bt.BatchOf(value))
}

// pass adds a record and waits until the group has committed it.
func (r *gatedReader) pass(value string) {
	offset := r.produce(value)
	bt.Eventually(r, value+" is committed", func() bool { return r.conn.Committed(r.topic.Name, r.topic).Offset > offset })
}

// rebalance lets another member join, and returns once the reader's JoinGroup is held back. Like earlier releases of consume, that
// member knows only the protocol cooperative-sticky.
func (r *gatedReader) rebalance(topic string) (other *kgo.Client, open func()) {
	open = r.gate.Close()
	r.Cleanup(open)
	other, err := kgo.NewClient(kgo.SeedBrokers(r.broker.Addr), kgo.ConsumerGroup(r.topic.Name), kgo.ConsumeTopics(topic),
		kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100*time.Millisecond), kgo.RebalanceTimeout(3*time.Second))
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(other.Close)
	bt.Eventually(r, "the reader joins again", r.gate.Holds)
	return other, open
}

func TestT53ConsumeExpelledDuringItsJoinRepeatsNothing(t *testing.T) {
	r := newGatedReader(t)
	r.start(fromStart, true)
	r.pass("1")
	other, open := r.rebalance(r.topic.Name)
	r.awaitStable(1)
	r.produce("2")
	ctx, cancel := context.WithTimeout(t.Context(), bt.Patience)
	defer cancel()
	records := other.PollFetches(ctx).Records()
	if err := other.CommitRecords(ctx, records...); err != nil || len(records) != 1 {
		t.Fatalf("the other member commits %d records: %v", len(records), err)
	}
	other.Close()
	open()
	r.pass("3")
	bt.Want(t, "printed", r.output(), "1\n3\n")
}

func TestConsumeFromTheEndGetsWhatArrivesDuringARebalance(t *testing.T) {
	r := newGatedReader(t)
	r.produce("old")
	r.start(fromEnd, true)
	_, open := r.rebalance(r.broker.NewTopic(t, 1, nil).Name)
	r.produce("during")
	open()
	bt.Eventually(t, "something is printed", func() bool { return r.output() != "" })
	bt.Want(t, "printed", r.output(), "during\n")
}

func TestConsumeDoesNotEndInARebalance(t *testing.T) {
	const count = 500
	r := newGatedReader(t)
	for range count {
		r.produce("v")
	}
	r.pause = 100 * time.Millisecond
	r.start(fromStart, false)
	_, open := r.rebalance(r.broker.NewTopic(t, 1, nil).Name)
	r.mu.Lock()
	r.pause = 0
	r.mu.Unlock()
	time.Sleep(2 * pollInterval) // the reader finds that it owns nothing
	open()
	<-r.ended
	bt.Want(t, "lines", strings.Count(r.output(), "\n"), count)
}
