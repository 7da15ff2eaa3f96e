package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// groupFlags are the options of consume as a member of a group.
type groupFlags struct {
	id       string
	protocol string
	instance string
}

func (f *groupFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&f.id, "group", "g", "", "read as a member of this group: start at its committed offsets, and commit what was printed")
	flags.StringVar(&f.protocol, "group-protocol", "", "classic (the default), or consumer for the KIP-848 protocol")
	flags.StringVar(&f.instance, "group-instance", "", "be a static member with this instance id")
}

func (f *groupFlags) check(c *consumeFlags, from start) error {
	switch {
	case f.id == "" && f.instance != "":
		return base.Usagef("--group-instance is for reading in a group: give --group")
	case f.id == "" && f.protocol != "":
		return base.Usagef("--group-protocol is for reading in a group: give --group")
	case f.id == "":
		return nil
	case f.protocol != "" && f.protocol != "classic" && f.protocol != "consumer":
		return base.Usagef("--group-protocol %q is neither classic nor consumer", f.protocol)
	case len(c.partitions) > 0:
		return base.Usagef("--partition cannot be chosen in a group, which divides the partitions among its members")
	case from.kind == fromOffset || from.kind == fromBeforeEnd:
		return base.Usagef("--from %s is for reading without a group; "+
			"in a group, --from start, end or time:T applies to partitions without a committed offset, "+
			"and `millrace group reset-offsets` moves committed offsets", c.from)
	}
	return nil
}

// options returns the client options for a group member.
func (f *groupFlags) options(ctx context.Context, topic string, from start, m *membership) []kgo.Opt {
	reset := kgo.NewOffset().AtStart()
	switch from.kind {
	case fromEnd:
		reset = kgo.NewOffset().AtEnd()
	case fromTime:
		reset = kgo.NewOffset().AfterMilli(from.number)
	}
	opts := []kgo.Opt{kgo.WithContext(ctx), kgo.ConsumerGroup(f.id), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(reset),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(m.assigned), kgo.OnPartitionsRevoked(m.gone), kgo.OnPartitionsLost(m.gone)}
	if f.protocol == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	} else {
		opts = append(opts, kgo.Balancers(eagerBalancer{kgo.CooperativeStickyBalancer()}))
	}
	if from.kind == fromEnd {
		opts = append(opts, kgo.AdjustFetchOffsetsFn(m.beginAtStarts))
	}
	if f.instance != "" {
		opts = append(opts, kgo.InstanceID(f.instance))
	}
	return opts
}

// eagerBalancer revokes its partitions before each JoinGroup, and so resumes from the committed offsets. In franz-go 1.22.3, a
// cooperative member that is expelled during a JoinGroup keeps its positions and repeats records that others have committed
// meanwhile. The protocol name is unchanged, because a group refuses a member that shares no protocol with the others.
type eagerBalancer struct{ kgo.GroupBalancer }

// IsCooperative implements kgo.GroupBalancer.
func (eagerBalancer) IsCooperative() bool { return false }

// membership is the state of consume as a member of a group. The client calls assigned and gone on other goroutines.
type membership struct {
	group, topic string
	starts, ends map[int32]int64 // For every partition: the start without a committed offset, and the end.

	mu      sync.Mutex
	started bool            // Whether an assignment has arrived since the last revocation.
	owned   map[int32]int64 // The offset to resume from, or -1 once join has seen it.
	err     error

	// printed holds the last uncommitted record of each partition. Only the polling goroutine uses it.
	printed map[int32]*kgo.Record
}

// assigned fetches the committed offsets of newly assigned partitions, to learn which of them are already read to the end.
func (m *membership) assigned(ctx context.Context, client *kgo.Client, more map[string][]int32) {
	committed, err := kadm.NewClient(client).FetchOffsetsForTopics(ctx, m.group, m.topic)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started = true
	if m.err == nil {
		m.err = err
	}
	for _, p := range more[m.topic] {
		at, known := committed.Lookup(m.topic, p)
		if known && at.At >= 0 {
			m.owned[p] = at.At
		} else {
			m.owned[p] = m.starts[p]
		}
	}
}

// beginAtStarts makes partitions without a committed offset start at the end offsets that they had when the command started.
// Looking up the end after each rebalance would skip the records that arrived during it.
func (m *membership) beginAtStarts(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	for p, offset := range offsets[m.topic] {
		if at, known := m.starts[p]; known && offset.EpochOffset().Offset < 0 {
			offsets[m.topic][p] = kgo.NewOffset().At(at)
		}
	}
	return offsets, nil
}

func (m *membership) gone(_ context.Context, _ *kgo.Client, less map[string][]int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range less[m.topic] {
		delete(m.owned, p)
		m.started = false
	}
}

// join updates c's unfinished partitions to match the current assignment. It returns false while an assignment is pending.
func (m *membership) join(c *consumption) (started bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(c.ends, func(p int32, _ int64) bool { _, mine := m.owned[p]; return !mine })
	maps.DeleteFunc(m.printed, func(p int32, _ *kgo.Record) bool { _, mine := m.owned[p]; return !mine })
	for p, at := range m.owned {
		if at < 0 {
			continue // seen before
		}
		m.owned[p] = -1
		c.patience.next[p] = at
		if end, known := m.ends[p]; known && at < end {
			c.ends[p] = end
		} else {
			delete(c.ends, p) // another member may have read the rest
		}
	}
	return m.started, m.err
}

// passed notes a record that was printed, or a marker, which would otherwise count as lag. m may be nil.
func (m *membership) passed(r *kgo.Record) {
	if m != nil {
		m.printed[r.Partition] = r
	}
}

// commit commits the offsets of the printed records.
func (m *membership) commit(ctx context.Context, client *kgo.Client) error {
	if len(m.printed) == 0 {
		return nil
	}
	records := slices.Collect(maps.Values(m.printed))
	if err := client.CommitRecords(ctx, records...); err != nil {
		return fmt.Errorf("commit to group %s: %w; the next consumer will get the last printed records again", m.group, err)
	}
	clear(m.printed)
	return nil
}

// consumeInGroup is consume as a member of a group.
func consumeInGroup(parent context.Context, a *base.App, topic string, f *consumeFlags, from start, opts []kgo.Opt) error {
	ctx, stop := base.Interruptible(parent)
	defer stop()
	m := &membership{group: f.group.id, topic: topic, owned: map[int32]int64{}, printed: map[int32]*kgo.Record{}}
	lookup, err := f.client.Consumer(ctx)
	if err != nil {
		return err
	}
	m.starts, m.ends, err = f.bounds(ctx, f.client.Session(lookup), topic, from)
	lookup.Close()
	if err != nil {
		return err
	}
	// The client outlives an interrupt, so that it can commit the printed records and leave the group.
	client, err := f.client.Consumer(ctx, append(opts, f.group.options(context.WithoutCancel(ctx), topic, from, m)...)...)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	c := newConsumption(a, topic, client, f, map[int32]int64{}, map[int32]int64{})
	c.member = m
	err = printRecords(ctx, a, c, f, c.run)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) { // the interrupt hit a commit, which is repeated below
		err = c.interrupted()
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(parent), max(f.client.Timeout, time.Second))
	defer cancel()
	if commitErr := m.commit(last, client); err == nil {
		err = commitErr
	}
	return explainOtherKind(last, f.client.Session(client), f.group.id, err)
}

// explainOtherKind replaces the error for joining a share or streams group with advice.
func explainOtherKind(ctx context.Context, adm *remote.Session, group string, err error) error {
	if !errors.Is(err, kerr.InconsistentGroupProtocol) && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	switch view, _ := viewGroup(ctx, adm, group); view.Type {
	case typeShare:
		return fmt.Errorf("group %s is a share group: read it with --share, or give --group another name", view.Group)
	case typeStreams:
		return fmt.Errorf("group %s is a streams group with members: "+
			"stop them and wait until it is Empty, or give --group another name", view.Group)
	}
	return err
}
