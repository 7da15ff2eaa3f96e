package txn

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// world is a coordinator with a log and partitions that move only when told to.
type world struct {
	*testing.T
	c       *Coordinator
	now     Now
	store   map[string]*State
	pending []func(applied bool)
	markers []func(Now)
	events  []string
	spare   int64
	budget  Budget
	evicted []string

	emitted, applied uint64
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, store: map[string]*State{}, spare: 100}
	w.load()
	return w
}

func tableOf(store map[string]*State) Table {
	table := NewTable()
	for _, s := range store {
		table.Apply(new(s.Whole()))
	}
	return table
}

func (w *world) load() {
	stored := tableOf(w.store)
	w.c = New(Options{TimeoutMax: time.Minute, Expiration: time.Hour, Budget: &w.budget, Forced: func(string, string) {},
		Term: func() uint64 { return 5 },
		Evicted: func(id string, ran bool, idle time.Duration) {
			w.evicted = append(w.evicted, fmt.Sprint(id, " ", ran, " ", idle))
		},
		WriteMarkers: func(m Markers, written func(Now)) func() {
			w.events = append(w.events, fmt.Sprintf("markers %v commit=%v in %d", m.Producer, m.Commit, len(m.Partitions)))
			w.markers = append(w.markers, written)
			return func() {}
		}}, w, stored, w.now)
}

func (w *world) Applied(upTo uint64) bool { return upTo <= w.applied }

func (w *world) Emit(c *Change) uint64 {
	w.emitted++
	sequence := w.emitted
	r := fields.New(c.Append(nil))
	if parsed := ParseChange(&r); r.End() != nil || parsed.Record != c.Record && !c.Delete ||
		!slices.Equal(parsed.Partitions, c.Partitions) {
		w.Fatalf("%+v reads back as %+v", c, parsed)
	}
	w.pending = append(w.pending, func(applied bool) {
		w.applied = sequence
		if applied && c.Delete {
			delete(w.store, c.ID)
		} else if applied {
			if w.store[c.ID] == nil {
				w.store[c.ID] = new(State)
			}
			w.store[c.ID].Apply(c)
		}
	})
	return sequence
}

func (w *world) WhenApplied(applied, lost func()) {
	w.pending = append(w.pending, func(ok bool) { map[bool]func(){true: applied, false: lost}[ok]() })
}

func (w *world) replicate(ok bool) *world {
	for len(w.pending) > 0 {
		next := w.pending[0]
		w.pending = w.pending[1:]
		next(ok)
	}
	return w
}

// failOver loses what is not replicated.
func (w *world) failOver() *world {
	w.replicate(false).c.Close()
	w.load()
	return w
}

func (w *world) write() *world {
	markers := w.replicate(true).markers
	w.markers = nil
	for _, written := range markers {
		written(w.now)
	}
	return w
}

func (w *world) pass(d time.Duration) *world {
	w.now = Now{Monotonic: w.now.Monotonic + d, Unix: w.now.Unix + d.Milliseconds()}
	w.c.Tick(w.now)
	return w
}

func (w *world) done(r Result) {
	if r.Code != 0 {
		w.events = append(w.events, kerr.TypedErrorForCode(r.Code).Message)
	} else if r.Producer.ID == 0 {
		w.events = append(w.events, "code 0")
	} else {
		w.events = append(w.events, fmt.Sprint(r.Producer))
	}
}

func (w *world) init(p Producer) *world {
	w.spare++
	w.c.Init(w.now, Init{ID: "a", Producer: p, Timeout: 10_000, SpareID: w.spare}, w.done)
	return w
}

func (w *world) enrol(p Producer, partition int32) *world {
	w.c.Enrol(w.now, Enrolment{ID: "a", Producer: p, Partitions: []model.ShardID{{Partition: partition}}}, nil, w.done)
	return w
}

func (w *world) end(p Producer, commit, raises bool) *world {
	w.spare++
	w.c.End(w.now, End{ID: "a", Producer: p, Commit: commit, Raises: raises, SpareID: w.spare}, w.done)
	return w
}

// sees replicates, and checks the events since its last call.
func (w *world) sees(want string) {
	w.Helper()
	if got := strings.Join(w.replicate(true).events, "; "); got != want {
		w.Fatalf("got  %s\nwant %s", got, want)
	}
	w.events = nil
}

// open returns a world with an ongoing transaction of producer 101 at an epoch.
func open(t *testing.T, epoch int16) (*world, Producer) {
	w, p := newWorld(t), Producer{101, epoch}
	w.init(nobody).sees("{101 0}")
	w.store["a"].Producer = p
	w.failOver().enrol(p, 0).enrol(p, 1).sees("code 0; code 0")
	return w, p
}

func TestInitBumpsOnceForARepetition(t *testing.T) {
	w := newWorld(t)
	w.init(nobody).init(nobody).sees("{101 0}; {101 1}")
	w.init(Producer{101, 1}).init(Producer{101, 1}).sees("{101 2}; {101 2}")
	w.init(Producer{101, 0}).init(Producer{101, 3}).init(Producer{7, 2}).sees("PRODUCER_FENCED; PRODUCER_FENCED; PRODUCER_FENCED")
}

func TestMarkersFollowTheDecisionAndRequestsWaitForThem(t *testing.T) {
	w, p := open(t, 0)
	w.end(p, true, true)
	if len(w.events) > 0 {
		t.Fatalf("before the decision is applied: %v", w.events)
	}
	w.enrol(Producer{101, 1}, 2).sees("markers {101 1} commit=true in 2")
	w.pass(replyWait).sees("{101 1}")
	w.write().sees("code 0")
	w.end(p, true, true).end(Producer{101, 1}, false, true).sees("PRODUCER_FENCED; markers {101 2} commit=false in 1")
	w.enrol(Producer{101, 2}, 0).pass(markerWait).sees("{101 2}; CONCURRENT_TRANSACTIONS")
}

func TestEndIsRepeatable(t *testing.T) {
	w, p := open(t, 0)
	w.end(p, true, true).write().sees("markers {101 1} commit=true in 2; {101 1}")
	w.end(p, true, true).end(p, false, true).end(Producer{101, 1}, true, true).sees("{101 1}; INVALID_TXN_STATE; INVALID_TXN_STATE")
	w.end(Producer{101, 1}, false, true).end(Producer{101, 1}, false, true).sees("{101 2}; {101 2}")

	w, p = open(t, 0)
	w.end(p, false, false).end(p, false, false).write().sees("markers {101 0} commit=false in 2; {101 0}; {101 0}")
	w.end(p, true, false).end(Producer{5, 0}, true, false).sees("INVALID_TXN_STATE; INVALID_PRODUCER_ID_MAPPING")
}

func TestNewCoordinatorFinishesWhatWasDecided(t *testing.T) {
	w, p := open(t, 0)
	w.end(p, true, true).failOver().sees("NOT_COORDINATOR")
	w.end(p, true, true).sees("markers {101 1} commit=true in 2")
	w.failOver().end(p, true, true).sees("{101 1}; markers {101 1} commit=true in 2")
	w.write().sees("{101 1}")
	w.pass(completionDelay).replicate(true).failOver().sees("")
	if got := w.c.List(); len(got) != 1 || got[0].Phase != CompleteCommit {
		t.Errorf("%+v", got)
	}
}

func TestTimeoutOutlastsAFailoverAndFencesTheCommit(t *testing.T) {
	w, p := open(t, 0)
	w.pass(9 * time.Second).failOver().sees("")
	w.pass(time.Second).write().sees("markers {101 1} commit=false in 2")
	w.enrol(p, 0).end(p, true, true).end(p, false, true).init(p).sees("PRODUCER_FENCED; PRODUCER_FENCED; {101 1}; {101 1}")
	w.pass(time.Hour).sees("")
	if len(w.store) != 0 || w.c.bytes != 0 {
		t.Errorf("not expired: %v, %d bytes", w.store, w.c.bytes)
	}
}

func TestLastEpochGivesWayToANewProducerID(t *testing.T) {
	w, p := open(t, EpochMax)
	w.end(p, true, true).write().sees("markers {101 32767} commit=true in 2; {102 0}")
	w.end(p, true, true).enrol(p, 0).sees("{102 0}; PRODUCER_FENCED")

	w, _ = open(t, EpochMax)
	w.init(nobody).write().sees("markers {101 32767} commit=false in 2; {102 0}")

	w, p = open(t, EpochMax)
	w.pass(time.Minute).write().sees("markers {101 32767} commit=false in 2")
	w.enrol(Producer{101, EpochMax + 1}, 0).end(p, false, true).sees("PRODUCER_FENCED; {102 0}")
}

func TestIdleIDsMakeRoomAndOpenOnesStay(t *testing.T) {
	w, _ := open(t, 0)
	w.c.Init(w.now, Init{ID: "idle", Producer: nobody, Timeout: 1, SpareID: 1}, w.done)
	w.budget.Bytes = (w.c.bytes/newIDsPercent + 1) * 100
	w.c.Init(w.now, Init{ID: "next", Producer: nobody, Timeout: 1, SpareID: 2}, w.done)
	w.sees("{1 0}; {2 0}")
	w.c.Init(w.now, Init{ID: strings.Repeat("x", 1000), Producer: nobody, Timeout: 1, SpareID: 3}, w.done)
	w.sees("COORDINATOR_NOT_AVAILABLE")
	if !reflect.DeepEqual(w.store, map[string]*State{"a": w.store["a"]}) || w.store["a"].Phase != Ongoing {
		t.Errorf("%v", w.store)
	}
}

func TestVerificationWaitsOnlyForItsOwnChanges(t *testing.T) {
	const unanswered = -1
	w, p := open(t, 0)
	verify := func(partition int32, memoryFrom uint64) (answer *Result) {
		q := Enrolment{ID: "a", Producer: p, Partitions: []model.ShardID{{Partition: partition}}, VerifyOnly: true, MemoryFrom: memoryFrom}
		answer = &Result{Code: unanswered}
		w.c.Enrol(w.now, q, nil, func(r Result) { *answer = r })
		return answer
	}
	w.c.Init(w.now, Init{ID: "other", Producer: nobody, Timeout: 10_000, SpareID: 7}, func(Result) {})
	if r := verify(0, 5); !r.Verified {
		t.Errorf("beside another producer's change: %+v", r)
	}
	deposed, earlierRelease, refused := verify(0, 6), verify(0, 0), verify(2, 5)
	w.replicate(true)
	if deposed.Code != 0 || deposed.Verified || earlierRelease.Code != 0 || earlierRelease.Verified || refused.Code <= 0 || refused.Verified {
		t.Errorf("these need a quorum: %+v, %+v, %+v", deposed, earlierRelease, refused)
	}
	w.enrol(p, 2)
	lost := verify(2, 5)
	if w.failOver(); lost.Code <= 0 {
		t.Errorf("after an enrolment that was lost: %+v", lost)
	}
}
