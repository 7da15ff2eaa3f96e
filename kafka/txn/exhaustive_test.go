package txn

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

var exhaustiveDepth = flag.Int("depth", 7, "steps of TestAllOrders")

// TestAllOrders visits every state that two producers, two partitions and a group reach in so many steps. A step is a request, the
// application of a change, an append, a marker, a lapse of time, or a new coordinator with or without the changes under way. From
// each state the run is also brought to rest, where nothing may be left open or unanswered.
func TestAllOrders(t *testing.T) {
	for _, s := range []setup{
		{raises: true}, {}, {raises: true, epoch: EpochMax}, {epoch: EpochMax},
		{raises: true, written: true}, {written: true}, {raises: true, written: true, epoch: EpochMax},
		{raises: true, written: true, ownIDs: true},
	} {
		t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
			seen, paths := map[string]bool{}, [][]uint8{nil}
			for depth := range *exhaustiveDepth {
				if s.ownIDs && depth > *exhaustiveDepth*2/3 { // independent producers multiply their states
					break
				}
				var next [][]uint8
				for _, path := range paths {
					for i := range s.replay(t, path).steps() {
						longer := append(slices.Clip(path), uint8(i))
						if r := s.replay(t, longer); !r.visit(seen) {
							r.rest()
							next = append(next, longer)
						}
					}
				}
				paths = next
			}
			t.Logf("%d states, %d of them at the greatest depth", len(seen), len(paths))
		})
	}
}

// setup is where a search begins. The first producer has its epoch.
type setup struct {
	raises  bool // KIP-890
	epoch   int16
	written bool // the first producer is about to end its first transaction
	ownIDs  bool // otherwise the second producer fences the first
}

// The requests of a script. "end" is a commit or an abort. A producer that is refused goes on, as a zombie does.
const (
	firstScript  = "p0 p1 stage end p0 end bump p1 end"
	secondScript = "init p1 stage end"
)

// run is a coordinator with models of its store, the partitions and the clients.
type run struct {
	setup
	t     *testing.T
	trace []string
	c     *Coordinator
	now   Now

	store   map[string]*State
	log     []logged
	owed    []*owedMarker
	shards  [2]map[int64]shardProducer
	parts   []part
	clients [2]client
}

// logged is one entry of the log that is not applied yet.
type logged struct {
	change        *Change
	stage         *part
	applied, lost func()
}

// owedMarker is the marker of one partition. Without left, its coordinator is deposed, and it may still arrive.
type owedMarker struct {
	Markers
	partition int32
	left      *int
	written   func(Now)
}

// shardProducer is what a partition knows of a producer id.
type shardProducer struct {
	epoch  int16
	raised bool // by its last marker
}

// part is a record, or an offset, of a client's transaction.
type part struct {
	client, transaction int
	place               int32 // a partition, or inGroup
	producer            int64
	outcome             Phase // Ongoing, CompleteCommit or CompleteAbort
}

const inGroup = -1

type client struct {
	id       string
	script   []string
	producer Producer
	asking   string // the request that is under way, or is to be repeated
	waits    bool
	ticket   bool // for the partition that it is asking for; a marker voids it
	enrolled bool // the append is due
	// told has a letter for each transaction: open, one part refused, commit sent, committed, aborted.
	told []byte
}

func (s setup) replay(t *testing.T, path []uint8) *run {
	first := Record{ID: "a", Producer: Producer{1, s.epoch}, Previous: nobody, Marker: nobody, Timeout: 10_000}
	r := &run{setup: s, t: t, store: map[string]*State{"a": {Record: first}}, shards: [2]map[int64]shardProducer{{}, {}}}
	r.clients[0] = client{id: "a", script: strings.Fields(firstScript), producer: first.Producer, told: []byte("o")}
	r.clients[1] = client{id: "a", script: strings.Fields(secondScript), told: []byte("o")}
	if s.ownIDs {
		r.clients[1].id = "b"
	}
	r.load()
	for c := &r.clients[0]; s.written && c.script[0] != "end"; {
		r.ask(0, c.script[0])
		for len(r.log) > 0 {
			r.applyNext()
		}
		if c.enrolled {
			r.append(0)
		}
	}
	for _, i := range path {
		step := r.steps()[i]
		r.trace = append(r.trace, step.name)
		step.take()
	}
	return r
}

func (r *run) require(ok bool, what string) {
	if !ok {
		r.t.Fatalf("violated: %s\nafter: %s\n%s", what, strings.Join(r.trace, ", "), r.describe())
	}
}

func (r *run) load() {
	r.c = New(Options{TimeoutMax: time.Minute, Expiration: time.Hour, Forced: func(string, string) {},
		WriteMarkers: r.writeMarkers}, r, tableOf(r.store), r.now)
}

func (r *run) Emit(c *Change) uint64 {
	r.log = append(r.log, logged{change: c})
	return 1
}

func (r *run) Applied(uint64) bool { return len(r.log) == 0 }

func (r *run) WhenApplied(applied, lost func()) {
	if len(r.log) == 0 {
		applied()
		return
	}
	r.log = append(r.log, logged{applied: applied, lost: lost})
}

func (r *run) writeMarkers(m Markers, written func(Now)) (cancel func()) {
	left, partitions := len(m.Partitions), m.Partitions
	m.Partitions = nil
	if left == 0 {
		left, partitions = 1, []model.ShardID{{Partition: inGroup}}
	}
	for _, id := range partitions {
		r.owed = append(r.owed, &owedMarker{m, id.Partition, &left, written})
	}
	return func() {}
}

type step struct {
	name string
	take func()
}

func (r *run) steps() (steps []step) {
	for i := range r.clients {
		c, who := &r.clients[i], [...]string{"first: ", "second: "}[i]
		request := func(what string) { steps = append(steps, step{who + what, func() { r.ask(i, what) }}) }
		switch {
		case c.waits || len(c.script) == 0:
		case c.enrolled:
			steps = append(steps, step{who + "append", func() { r.append(i) }})
		case c.asking != "":
			request(c.asking)
		case c.script[0] == "end":
			request("commit")
			request("abort")
		default:
			request(c.script[0])
		}
	}
	for _, m := range r.owed {
		steps = append(steps, step{[...]string{"no marker", "marker 0", "marker 1"}[m.partition+1], func() { r.mark(m) }})
	}
	if len(r.log) > 0 {
		steps = append(steps, step{"apply", r.applyNext}, step{"new leader with the log", func() { r.failOver(true) }})
	}
	return append(steps, step{"crash", func() { r.failOver(false) }},
		step{"a moment", func() { r.pass(completionDelay) }}, step{"timeout", func() { r.pass(10 * time.Second) }})
}

func (r *run) pass(d time.Duration) {
	r.now = Now{Monotonic: r.now.Monotonic + d, Unix: r.now.Unix + d.Milliseconds()}
	r.c.now = r.now
	if r.ownIDs && r.c.ids["b"] != nil {
		r.c.checkDeadlines(r.c.ids["a"]) // first, since Tick has no fixed order and a path must replay
	}
	r.c.Tick(r.now)
}

// applyNext applies a change and what belongs to its command, and runs what waited for that.
func (r *run) applyNext() {
	for first := true; len(r.log) > 0 && (first || r.log[0].change == nil); first = false {
		next := r.log[0]
		r.log = r.log[1:]
		if next.applied != nil {
			next.applied()
		}
		r.keep(next)
	}
}

// keep does to the store what group.Store does.
func (r *run) keep(l logged) {
	if l.stage != nil {
		s := r.store[r.clients[l.stage.client].id]
		r.require(s.Phase == Ongoing && len(s.groups) == 1, "an offset is staged only in an open transaction of its group")
		r.parts = append(r.parts, *l.stage)
	}
	if c := l.change; c != nil {
		if r.store[c.ID] == nil {
			r.store[c.ID] = new(State)
		}
		s := r.store[c.ID]
		s.Apply(c)
		if s.Phase.Decided() && len(s.groups) > 0 {
			r.end(inGroup, s.Marker.ID, s.Phase == PrepareCommit)
		}
	}
}

func (r *run) failOver(keeps bool) {
	log := r.log
	r.log = nil
	for _, l := range log {
		if l.lost != nil {
			l.lost()
		} else if keeps {
			r.keep(l)
		}
	}
	r.c.Close()
	r.owed = slices.DeleteFunc(r.owed, func(m *owedMarker) bool { return m.left == nil || m.partition == inGroup })
	for _, m := range r.owed {
		m.left = nil
	}
	r.load()
}

// mark appends a marker by the rules of engine.Shard.SubmitMarker.
func (r *run) mark(m *owedMarker) {
	r.owed = slices.DeleteFunc(r.owed, func(o *owedMarker) bool {
		// A marker of the current coordinator also fences those of deposed ones, by its coordinator epoch.
		return o == m || m.left != nil && o.left == nil && o.partition == m.partition && o.Producer.ID == m.Producer.ID
	})
	if m.partition != inGroup {
		known := r.shards[m.partition][m.Producer.ID]
		if m.Producer.Epoch > known.epoch || m.Producer.Epoch == known.epoch && !(m.Raises && known.raised) {
			r.shards[m.partition][m.Producer.ID] = shardProducer{m.Producer.Epoch, m.Raises}
			r.end(m.partition, m.Producer.ID, m.Commit)
			for i := range r.clients {
				c := &r.clients[i]
				c.ticket = c.ticket && (c.producer.ID != m.Producer.ID || c.partition() != m.partition)
			}
		}
	}
	if m.left != nil {
		*m.left--
		if *m.left == 0 {
			m.written(r.now)
		}
	}
}

func (r *run) end(place int32, producer int64, commit bool) {
	for i := range r.parts {
		if p := &r.parts[i]; p.place == place && p.producer == producer && p.outcome == Ongoing {
			p.outcome = completion(commit)
		}
	}
}

func (c *client) partition() int32 { return int32(c.asking[1] - '0') }

func (c *client) tell(letter byte) { c.told[len(c.told)-1] = letter }

func (c *client) next() { c.script, c.asking, c.ticket, c.enrolled = c.script[1:], "", false, false }

func (r *run) partOf(i int, place int32) *part {
	return &part{i, len(r.clients[i].told) - 1, place, r.clients[i].producer.ID, Ongoing}
}

func (r *run) ask(i int, what string) {
	c, spare := &r.clients[i], int64(100*(i+1)+len(r.clients[i].script))
	c.asking, c.waits = what, true
	done := func(result Result) {
		r.require(c.waits, "a request is answered once")
		c.waits = false
		if result.Code != kerr.NotCoordinator.Code && result.Code != kerr.ConcurrentTransactions.Code {
			r.answered(i, result)
		}
	}
	switch what {
	case "init":
		r.c.Init(r.now, Init{ID: c.id, Producer: nobody, Timeout: 10_000, SpareID: spare}, done)
	case "bump":
		r.c.Init(r.now, Init{ID: c.id, Producer: c.producer, Timeout: 10_000, SpareID: spare}, done)
	case "stage":
		stage := func() { r.log = append(r.log, logged{stage: r.partOf(i, inGroup)}) }
		r.c.Enrol(r.now, Enrolment{ID: c.id, Producer: c.producer, Groups: []string{"g"}}, stage, done)
	case "commit", "abort":
		if what == "commit" && c.told[len(c.told)-1] == 'o' {
			c.tell('s')
		}
		r.c.End(r.now, End{ID: c.id, Producer: c.producer, Commit: what == "commit", Raises: r.raises, SpareID: spare}, done)
	default:
		c.ticket = true
		r.c.Enrol(r.now, Enrolment{ID: c.id, Producer: c.producer, Partitions: []model.ShardID{{Partition: c.partition()}}}, nil, done)
	}
}

func (r *run) answered(i int, result Result) {
	c, other := &r.clients[i], &r.clients[1-i]
	switch what := c.asking; {
	case result.Code != 0:
		r.require(what != "init", "a new producer gets the transactional id")
		if c.told[len(c.told)-1] == 'o' {
			c.tell('r')
		}
	case what == "p0" || what == "p1":
		c.enrolled = true
		return
	case what != "stage":
		r.require(what != "commit" || c.told[len(c.told)-1] == 's', "a transaction of which a part was refused does not commit")
		r.require(result.Producer != other.producer, "two producers do not get one epoch")
		r.require(result.Producer.Epoch >= 0 && result.Producer.Epoch <= EpochMax, "an epoch leaves room for the marker that fences it")
		r.require(result.Producer != c.producer || !r.raises && what != "bump", "the epoch rises")
		if what == "commit" || what == "abort" {
			c.tell(what[0])
		}
		for _, p := range r.parts {
			r.require(what != "init" || p.outcome != Ongoing || r.ownIDs, "a new producer finds nothing open")
		}
		c.producer, c.told = result.Producer, append(c.told, 'o')
	}
	c.next()
}

// append opens a transaction in a partition by the rules of engine.Ticket. With a void ticket the client asks again.
func (r *run) append(i int) {
	c := &r.clients[i]
	known := r.shards[c.partition()][c.producer.ID]
	switch {
	case c.producer.Epoch < known.epoch:
		c.tell('r')
	case !c.ticket:
		c.enrolled = false
		return
	default:
		r.require(i == 1 || r.ownIDs || len(r.clients[1].told) == 1 || r.clients[1].producer.ID != c.producer.ID ||
			c.producer.Epoch > r.clients[1].producer.Epoch,
			"a zombie appends nothing")
		if c.producer.Epoch > known.epoch {
			r.shards[c.partition()][c.producer.ID] = shardProducer{epoch: c.producer.Epoch}
		}
		r.parts = append(r.parts, *r.partOf(i, c.partition()))
	}
	c.next()
}

// visit checks the state, and reports whether it was seen before.
func (r *run) visit(seen map[string]bool) bool {
	r.checkOutcomes()
	state := r.describe()
	known := seen[state]
	seen[state] = true
	return known
}

func (r *run) checkOutcomes() {
	for _, p := range r.parts {
		told := r.clients[p.client].told[p.transaction]
		r.require(p.outcome != CompleteCommit || told == 's' || told == 'c', "only what was to be committed is")
		r.require(p.outcome != CompleteAbort || told != 'c', "an acknowledged commit is not aborted")
		for _, q := range r.parts {
			r.require(p.client != q.client || p.transaction != q.transaction || p.outcome != CompleteCommit ||
				q.outcome != CompleteAbort, "all parts end alike")
		}
	}
}

// rest completes everything in flight and lets all transactions time out.
func (r *run) rest() {
	r.trace = append(r.trace, "rest")
	for range 3 {
		for len(r.log)+len(r.owed) > 0 {
			r.applyNext()
			if len(r.owed) > 0 {
				r.mark(r.owed[0])
			}
		}
		for i := range r.clients {
			if r.clients[i].enrolled {
				r.append(i)
			}
		}
		r.pass(10 * time.Second)
	}
	r.checkOutcomes()
	r.require(!r.clients[0].waits && !r.clients[1].waits, "every request is answered")
	r.require(!slices.ContainsFunc(r.parts, func(p part) bool { return p.outcome == Ongoing }), "no transaction hangs")
}

// describe returns all state that affects future steps, except the ages of transactions and waits.
func (r *run) describe() string {
	b := make([]byte, 0, 512)
	change := func(c Change) {
		c.Started, c.Updated = 0, 0
		b = fmt.Appendf(b, "%x ", c.Append(nil))
	}
	for _, id := range []string{"a", "b"} {
		if s := r.store[id]; s != nil {
			change(s.Whole())
		}
		if e := r.c.ids[id]; e != nil {
			change(e.Whole())
			b = fmt.Appendln(b, e.unsaved, len(e.waiting))
		}
	}
	for _, l := range r.log {
		b = fmt.Append(b, l.stage, ";")
		if l.change != nil {
			change(*l.change)
		}
	}
	for _, m := range r.owed {
		b = fmt.Appendln(b, m.Producer, m.Commit, m.partition, m.left == nil)
	}
	for _, c := range r.clients {
		b = fmt.Appendln(b, len(c.script), c.producer, c.asking, c.waits, c.ticket, c.enrolled, string(c.told))
	}
	return string(fmt.Append(b, r.shards, r.parts))
}
