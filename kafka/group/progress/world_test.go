package progress

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"millrace/engine/model"
)

// world is one topic and one group, in steps of a second. A record has 100 bytes.
type world struct {
	t       *testing.T
	h       *History
	now     float64
	logs    []*testLog
	members []*testMember
	rules   Log // Without segments.
	Observation
	rebalancing, unassigned, unsubscribed, selfAssigned, leaderDown, copied bool
}

type testLog struct {
	write                   float64
	start                   int64
	end, bookmark           float64
	committed               int64
	committedAt             float64
	poison, markers         int64 // It cannot be read; none from here on is a record.
	open                    int64 // The first offset of an open transaction.
	missedFrom, missedTo    int64
	deletedTo, failedReads  int64
	servedFrom, servedBytes int64
	topic                   byte
	unassigned              bool
	unanswered              bool      // The state of the share group cannot be loaded.
	segments                []Segment // With absolute times.
}

type testMember struct {
	partitions  []int
	read, every float64
	fetch       float64 // If set, it reads so many records of one partition before it turns to the next.
	refetches   float64 // It fetches so many records each second, and drops those that it does not get to.
	recommits   bool    // It also commits offsets that have not changed, as Java does.
	buffers     bool    // It has fetched all records before retention deletes them.
	dead        bool
	turn        int
	left        float64
}

const began = 1_000_000

// newWorld returns partitions that each get write records a second.
func newWorld(t *testing.T, partitions int, write float64) *world {
	w := &world{t: t, h: NewHistory(), now: began, Observation: Observation{ID: "g"},
		rules: Log{RetentionSeconds: -1, RetentionBytes: -1, SegmentSeconds: 1e6, SegmentBytes: 1 << 30, CheckSeconds: 1}}
	for range partitions {
		w.logs = append(w.logs, &testLog{write: write, committed: uncommitted, poison: math.MaxInt64, markers: math.MaxInt64, open: math.MaxInt64})
	}
	return w
}

// join replaces the members by n that are like m.
func (w *world) join(n int, m testMember) {
	w.members = nil
	for range n {
		w.members = append(w.members, new(m))
	}
	for i := 0; i < len(w.logs) && n > 0; i++ {
		w.members[i%n].partitions = append(w.members[i%n].partitions, i)
	}
	if !w.selfAssigned {
		w.Epoch++
	}
}

func (w *world) fill(records float64) {
	for _, l := range w.logs {
		w.append(l, records)
	}
}

func (w *world) reset(offset int64) {
	for _, l := range w.logs {
		l.bookmark, l.committed, l.committedAt = float64(offset), offset, w.now
	}
}

func (w *world) append(l *testLog, records float64) {
	base := int64(l.end)
	if l.end += records; int64(l.end) == base {
		return
	}
	if n := len(l.segments); n == 0 || l.segments[n-1].Bytes >= w.rules.SegmentBytes || w.now-l.segments[n-1].Begun >= w.rules.SegmentSeconds {
		l.segments = append(l.segments, Segment{Base: base, Begun: w.now})
	}
	s := &l.segments[len(l.segments)-1]
	s.End, s.Written, s.Time = int64(l.end), w.now, w.now
	s.Bytes = 100 * (s.End - s.Base)
}

func (w *world) retain(l *testLog) {
	checks := math.Mod(w.now, w.rules.CheckSeconds) == 0
	for len(l.segments) > 0 && checks {
		s := l.segments[0]
		old := w.rules.RetentionSeconds >= 0 && w.now-s.Time >= w.rules.RetentionSeconds
		if large := w.rules.RetentionBytes >= 0 && 100*(int64(l.end)-s.End) >= w.rules.RetentionBytes; !old && !large {
			break
		}
		l.start, l.segments = s.End, l.segments[1:]
	}
}

func (w *world) consume(m *testMember) {
	budget := m.read
	for i := 0; i < 2*len(m.partitions) && budget > 0; i++ {
		l := w.logs[m.partitions[m.turn%len(m.partitions)]]
		if l.unassigned {
			m.turn++
			continue
		}
		if int64(l.bookmark) < l.start && !m.buffers {
			l.missedFrom, l.missedTo, l.bookmark = int64(l.bookmark), l.start, float64(l.start)
		}
		if m.left <= 0 {
			m.left = max(m.fetch, m.read/float64(len(m.partitions)))
		}
		got := min(budget, m.left, min(l.end, float64(min(l.poison, l.markers, l.open)))-l.bookmark)
		l.servedFrom, l.servedBytes = int64(l.bookmark), l.servedBytes+int64(100*max(got, m.refetches))
		l.bookmark += got
		if budget, m.left = budget-got, m.left-got; budget > 0 || m.left <= 0 {
			m.turn, m.left = m.turn+1, 0
		}
	}
	for _, p := range m.partitions {
		l := w.logs[p]
		if math.Mod(w.now, m.every) == 0 && !l.unassigned && (m.recommits || int64(l.bookmark) > max(l.committed, 0)) {
			l.committed, l.committedAt = int64(l.bookmark), w.now
		}
	}
}

func idOf(partition int) model.ShardID { return model.ShardID{Partition: int32(partition)} }

func (w *world) step() {
	w.now++
	for _, l := range w.logs {
		w.append(l, l.write)
		w.retain(l)
	}

	w.Membership, w.Commits = nil, nil
	if len(w.members) > 0 && !w.selfAssigned {
		w.Membership = &Membership{Rebalancing: w.rebalancing, AllRejoin: true, Subscribed: []Subscription{{Partitions: int32(len(w.logs))}}}
		if w.unsubscribed {
			w.Membership.Subscribed = nil
		}
	}
	for i, m := range w.members {
		if !m.dead && !w.rebalancing {
			w.consume(m)
		}
		if w.Membership != nil {
			w.Membership.Members = append(w.Membership.Members, Member{ClientID: fmt.Sprint("c", i), Host: "/h", Awaited: m.dead})
		}
	}
	for i, l := range w.logs {
		id := idOf(i)
		id.Topic[0] = l.topic
		if w.Membership != nil && !w.Share && !w.unassigned && !l.unassigned {
			w.Membership.Assigned = append(w.Membership.Assigned, Assignment{id, int32(i % len(w.members))})
		}
		if l.unanswered {
			w.Commits = append(w.Commits, Commit{ID: id, Unanswered: true})
		} else if l.committed != uncommitted {
			w.Commits = append(w.Commits,
				Commit{ID: id, Offset: l.committed, At: l.committedAt, Unfinished: int64(l.end) - l.committed, Copied: w.copied})
		}
	}
	if w.Membership != nil {
		w.Membership.SortAssigned()
	}

	w.h.Observe(&w.Observation, math.MaxInt, func(model.ShardID) string { return "t" })
	w.h.ObserveWholeTopics(math.MaxInt, func(model.ShardID) string { return "t" })
	var answers []Answer
	for _, q := range w.h.Questions() {
		answers = append(answers, w.answer(q))
	}
	w.h.Judge(w.now, answers)
}

func (w *world) answer(q Question) Answer {
	l, log := w.logs[q.ID.Partition], w.rules
	end := int64(l.end)
	a := Answer{Known: !w.leaderDown, Start: l.start, Stable: min(end, l.open), End: end, MissedFrom: l.missedFrom, MissedTo: l.missedTo,
		DeletedTo: l.deletedTo, FailedReads: l.failedReads, ServedFrom: l.servedFrom, ServedBytes: l.servedBytes, RecordBytes: 100}
	log.NextCheck = log.CheckSeconds - math.Mod(w.now, log.CheckSeconds)
	for _, s := range l.segments {
		s.Begun, s.Written, s.Time, s.After = s.Begun-w.now, s.Written-w.now, s.Time-w.now, 100*(end-s.End)
		log.Segments = append(log.Segments, s)
	}
	for _, p := range q.Probes {
		f := Finding{Next: max(p.Offset, l.start)}
		if p.Inspect && f.Next >= l.markers {
			f.Next = a.Stable
		}
		f.Readable = p.Inspect && f.Next < a.Stable
		f.Age, f.Expiry = log.Age(f.Next), log.Expiry(f.Next, p.Read, q.Write)
		a.Findings = append(a.Findings, f)
	}
	return a
}

func (w *world) report() Report {
	r, _ := w.h.Report("g", true /* detailed */, func(string) bool { return true })
	return r
}

func (w *world) run(seconds int) {
	for range seconds {
		w.step()
	}
}

// calm fails if the group is in trouble at any time.
func (w *world) calm(seconds int) {
	w.t.Helper()
	for i := range seconds {
		w.step()
		if r := w.report(); r.Trouble {
			w.t.Fatalf("after %d s the group %s", i+1, r.Summary)
		}
	}
}

// stays fails unless the group has a verdict all the time.
func (w *world) stays(seconds int, want Verdict) {
	w.t.Helper()
	for i := range seconds {
		w.step()
		if r := w.report(); r.Verdict != want {
			w.t.Fatalf("after %d s: want %s, but the group %s", i+1, want, r.Summary)
		}
	}
}

// troubled expects the first trouble within some seconds, with a verdict and with phrases in its sentences.
func (w *world) troubled(within int, want Verdict, phrases ...string) (r Report) {
	w.t.Helper()
	for i := 0; i < within && !r.Trouble; i++ {
		w.step()
		r = w.report()
	}
	text := r.Summary + " " + r.Advice
	if !r.Trouble || r.Verdict != want {
		w.t.Fatalf("want trouble as %s, but the group %s", want, text)
	}
	for _, phrase := range phrases {
		if !strings.Contains(text, phrase) {
			w.t.Errorf("want %q in %q", phrase, text)
		}
	}
	return r
}

func wantNear(t *testing.T, what string, got *float64, want, tolerance float64) {
	t.Helper()
	if got == nil {
		t.Fatalf("%s is unknown, want %.0f", what, want)
	}
	if math.Abs(*got-want) > tolerance*want {
		t.Errorf("%s is %.0f, want %.0f", what, *got, want)
	}
}
