package group

import (
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
	"millrace/kafka/group/progress"
	"millrace/kafka/group/share"
	"millrace/kafka/group/streams"
	"millrace/kafka/txn"
)

// Now is the time of a call.
type Now = txn.Now

// Client identifies the sender of a request.
type Client struct {
	ID   string
	Host string                  // The address in Kafka's display form, "/10.0.0.1".
	Sees func(topic string) bool // Limits the topics that its regular expression matches; nil allows all.
}

// Reply sends the response to a request. It is called once.
type Reply func(kmsg.Response)

// Options configure a Coordinator. The comments name the corresponding broker settings.
type Options struct {
	SessionTimeoutMin, SessionTimeoutMax time.Duration // group.min.session.timeout.ms, group.max.session.timeout.ms
	InitialDelay                         time.Duration // group.initial.rebalance.delay.ms
	MembersMax                           int           // group.max.size
	OffsetMetadataMax                    int           // offset.metadata.max.bytes
	OffsetsRetention                     time.Duration // offsets.retention.minutes
	OffsetsCheck                         time.Duration // offsets.retention.check.interval.ms
	BytesMax                             int           // millrace.groups.bytes.max; zero means no limit.
	Transactions                         txn.Options

	// NewID returns a unique string for use in a member ID.
	NewID func() string
	// Topics lists the topics that exist. It must not change during a call of the coordinator.
	Topics consumer.Topics
	// Resolve starts matching a group's regular expressions against the topics. The result arrives later, through Resolved.
	Resolve func(group string, regexes []string)
	// ConsumerConfig returns the settings of a consumer-protocol group.
	ConsumerConfig func(group string) consumer.Config
	// ShareConfig returns the settings of a share group.
	ShareConfig func(group string) share.Config
	// StreamsConfig returns the settings of a streams group.
	StreamsConfig func(group string) streams.Config
	// SetAside is called when a group is set aside, with the reason and the length of the pause. After a panic it runs on the
	// panicking stack. If it is nil, the coordinator panics instead, so that simulations cannot miss a fault.
	SetAside func(group, reason string, pause time.Duration)
	// OverBudget is called for each request that BytesMax has no room for, with what it asked for.
	OverBudget func(group string, client Client, what string)
	// Evicted is called for each group without members and offsets that is deleted to make room.
	Evicted func()
}

// Coordinator holds the groups that are in use; see loading.go. It belongs to one goroutine.
type Coordinator struct {
	o       Options
	store   *Store
	groups  map[string]anyGroup
	started time.Time // The origin of the monotonic clock, as a time.Time for managed groups.
	timers  timers
	now     Now
	aside   map[string]time.Duration // groups that were set aside, and until when (monotonic)

	loading  timer
	unloaded []string          // Groups that have members and may not be loaded yet.
	changing map[string]uint64 // The sequence number of a group's last change, at least until that is applied.
	touches  []touch           // Sorted by touch.after.
	// blanks are groups that have lost their last offset and have nothing in the store. As in Kafka, they exist until the next expiry.
	blanks map[string]bool

	outsiders map[string]progress.Outsiders // Until TakeOutsiders.

	expiry timer
	review topicReview

	transactions   *txn.Coordinator
	transactionLog transactionLog

	changes []Change // Changes that Take has not returned yet.
	emitted uint64   // Sequence number of the last change emitted.
	taken   uint64   // Sequence number of the last change that Take returned.
	applied uint64   // Sequence number of the last change applied to the store.
	waiting []effect // Sorted by effect.after.

	members       int    // Members of all groups, including pending member IDs.
	metadataBytes int    // Ids, metadata and assignment bytes of all members.
	reserveUsed   int    // See reservePercent.
	promised      int    // What the unapplied changes will add to Store.Bytes.
	lastEvicted   uint32 // The key in Store.unused up to which evictNext has looked.
	metrics       Metrics
}

// effect is a callback that runs once the changes up to sequence number after are applied.
type effect struct {
	group string
	after uint64
	run   func()
	lost  func() // Runs instead of run if the changes are lost.

	ofNoGroup bool // Whether it belongs to the transaction coordinator or to a sweep.
}

func (e *effect) isOf(group string) bool { return e.group == group && !e.ofNoGroup }

// Metrics holds counters since the coordinator was created, and current gauges.
type Metrics struct {
	Rebalances     int64
	Commits        int64 // Offsets committed.
	Expired        int64 // Offsets expired.
	MembersExpired int64
	Refused        int64 // Requests refused by a limit of this package.
	Members        int
	MembersMax     int                // Members, and as many more small ones as the budget has room for.
	KeptBytes      int                // Bytes of member metadata and assignments.
	KeptBytesMax   int                // The limit of KeptBytes; assignments may exceed it slightly.
	States         map[GroupState]int // The number of groups in each state.
}

// GroupState is the key by which Metrics counts groups.
type GroupState struct{ Type, State string }

// written tracks the changes that a group has emitted, so that its replies can wait until those are applied.
type written struct {
	group     string
	changed   uint64 // Sequence number of the group's last emitted change.
	operation byte   // the kind of change that carries its operations; 0 for a classic group
}

func (w *written) log() *written { return w }

// Limits on the state that clients can make a coordinator hold, beside Options.BytesMax.
const (
	metadataBytesMax = 128 << 20
	recordBytesMax   = 16 << 20 // Per group for member metadata, and the same again for assignments.
)

// New returns a coordinator of the groups in store.
func New(o Options, store *Store, now Now) *Coordinator {
	o.BytesMax = cmp.Or(o.BytesMax, math.MaxInt/2)
	c := &Coordinator{o: o, store: store, aside: make(map[string]time.Duration)}
	c.load(now)
	return c
}

// load discards the in-memory state, and begins to rebuild it from the store.
func (c *Coordinator) load(now Now) {
	*c = Coordinator{
		o: c.o, store: c.store, aside: c.aside, metrics: c.metrics, emitted: c.emitted, taken: c.emitted, applied: c.emitted,
		now: now, started: time.UnixMilli(now.Unix).Add(-now.Monotonic), transactionLog: transactionLog{c: c},
		groups: map[string]anyGroup{}, changing: map[string]uint64{}, blanks: map[string]bool{}, unloaded: c.store.LiveIDs(),
	}
	c.loadSlice()
	c.scheduleExpiry()
	c.reviewShareTopics()
	c.transactions = txn.New(c.o.Transactions, &c.transactionLog, c.store.allTransactions(), now)
}

// Now returns the time of the latest call.
func (c *Coordinator) Now() Now { return c.now }

// Tick fires the timers that are due.
func (c *Coordinator) Tick(now Now) {
	c.now = now
	for e := c.timers.due(now.Monotonic); e != nil; e = c.timers.due(now.Monotonic) {
		c.fire(e)
	}
	c.transactions.Tick(now)
	c.unloadIdle()
}

// Deadline returns the monotonic time at which Tick has something to do.
func (c *Coordinator) Deadline() (at time.Duration, ok bool) {
	at, ok = c.timers.next()
	if other, due := c.transactions.Deadline(); due && (!ok || other < at) {
		return other, true
	}
	return at, ok
}

// Take appends the next changes to dst, encoded as one command, and returns it with the sequence number to pass to Applied. The
// command is nil if there are no changes.
func (c *Coordinator) Take(dst []byte) (command []byte, upTo uint64) {
	if len(c.changes) == 0 {
		return nil, c.taken
	}
	n, size, groups := 0, 0, 0
	for n < len(c.changes) && n < takeMax && size < takeBytesMax {
		if n == 0 || c.changes[n].Group != c.changes[n-1].Group {
			if groups == takeGroupsMax {
				break
			}
			groups++
		}
		size += c.changes[n].size()
		n++
	}
	command = AppendCommand(dst, c.changes[:n])
	c.taken += uint64(n)
	clear(c.changes[:n])
	switch {
	case n < len(c.changes):
		c.changes = c.changes[n:]
	case cap(c.changes) <= takeMax:
		c.changes = c.changes[:0]
	default:
		c.changes = nil
	}
	return command, c.taken
}

// Limits on one command. It ends when it reaches one of them, so that applying it takes milliseconds.
const (
	takeMax       = 4096
	takeGroupsMax = 1024
	takeBytesMax  = 1 << 20
)

// Applied notifies the coordinator that the changes up to sequence number upTo are in the store, and sends the replies that
// waited for them. result is the result of Store.Apply; groups whose changes the store refused are set aside.
func (c *Coordinator) Applied(now Now, upTo uint64, result []byte) {
	c.now = now
	for _, r := range parseRefusals(result) {
		c.setAside(r.group, "change refused: "+r.reason)
	}
	c.applied = upTo
	c.transactions.Tick(now)
	n := 0
	for ; n < len(c.waiting) && c.waiting[n].after <= upTo; n++ {
		c.waiting[n].run()
		c.waiting[n] = effect{}
	}
	c.waiting = c.waiting[n:]
	if len(c.waiting) == 0 {
		c.waiting = nil
	}
	c.unloadIdle()
}

// Lost notifies the coordinator that changes may not have been applied, or that this node is no longer the leader. All pending
// requests fail with NOT_COORDINATOR, and the in-memory state is reloaded from the store.
func (c *Coordinator) Lost(now Now) {
	waiting := c.waiting
	c.waiting = nil
	for i := range waiting {
		if waiting[i].lost != nil {
			waiting[i].lost()
		}
	}
	for _, g := range c.groups {
		g.refuseWaiting()
	}
	c.transactions.Close()
	c.load(now)
}

// emit queues a change of a group for Take.
func (c *Coordinator) emit(of *written, change Change) {
	if change.steps != nil {
		// Some values of steps can be encoded but not decoded. In the Raft log such a step would stop every node, whereas a
		// panic here only sets its group aside.
		if _, err := parseCommand(nil, AppendCommand(nil, []Change{change})); err != nil {
			panic(err)
		}
	}
	c.emitted++
	of.changed, c.changing[of.group] = c.emitted, c.emitted
	c.changes = append(c.changes, change)
	bytes := 0
	switch change.kind {
	case kindPutOffset, kindStageOffset:
		bytes = offsetBytes + len(change.Offset.Metadata)
	case kindPutShare:
		bytes = deliveryBytes(change.Group)
	}
	c.touch(of.group, bytes)
}

// whenGroupApplied runs f once all changes emitted for a group are applied. If they are lost, lost runs instead.
func (c *Coordinator) whenGroupApplied(of *written, f, lost func()) {
	if of.changed <= c.applied {
		f()
		return
	}
	c.waiting = append(c.waiting, effect{group: of.group, after: c.emitted, run: f, lost: lost})
}

// Metrics returns the current metrics. Its cost follows the number of groups that have members.
func (c *Coordinator) Metrics() Metrics {
	c.loadLive()
	m := c.metrics
	m.Members, m.MembersMax = c.members, c.members+max(c.freeForLive(), 0)/(loadedMemberBytes+classicMemberBytes)
	m.KeptBytes, m.KeptBytesMax = c.metadataBytes, metadataBytesMax
	m.States = c.states()
	return m
}

// TopicsChanged notifies all groups that topics were created, deleted or given more partitions.
func (c *Coordinator) TopicsChanged() {
	c.tellAll(anyGroup.topicsChanged)
	c.reviewShareTopics()
}

// ConfigsChanged notifies all groups that their configs may have changed.
func (c *Coordinator) ConfigsChanged() { c.tellAll(anyGroup.configsChanged) }

func (c *Coordinator) tellAll(news func(anyGroup, *Coordinator)) {
	for id, g := range c.groups {
		func() {
			defer c.contain(id, nil)
			news(g, c)
		}()
	}
}

// code returns the Kafka error code of err, or 0 if it has none.
func code(err error) int16 {
	var e *kerr.Error
	if errors.As(err, &e) {
		return e.Code
	}
	return 0
}
