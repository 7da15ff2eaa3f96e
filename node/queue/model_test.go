package queue

import (
	"math/rand/v2"
	"testing"
	"time"
)

// model keeps one entry for each offset of the log.
type model struct {
	*testing.T
	random  *rand.Rand
	w       *Window
	offsets []status
	now     time.Duration
}

func TestWindowAgainstModel(t *testing.T) {
	for seed := range uint64(300) {
		m := &model{T: t, random: rand.New(rand.NewPCG(seed, 0)), w: New(0)}
		m.w.Rules = Rules{LockDuration: 40, Backoff: time.Duration(seed % 3 * 5), DeliveriesMax: int16(2 + seed%5),
			LocksMax: int64(5 + seed%40),
			Renew:    true, DeadLetters: seed%2 == 0}
		steps := []func(){
			m.produce, m.fetch, m.fetch, m.fetch,
			m.acknowledge, m.acknowledge, m.acknowledge, m.acknowledge, m.expire, m.rare,
		}
		for step := range 400 {
			m.now++
			steps[m.random.IntN(len(steps))]()
			m.compare()
			if t.Failed() {
				t.Fatalf("seed %d, step %d: %+v", seed, step, m.w.runs)
			}
		}
	}
}

func (m *model) owner() string { return []string{"a", "b", "c"}[m.random.IntN(3)] }
func (m *model) end() int64    { return int64(len(m.offsets)) }
func (m *model) produce()      { m.offsets = append(m.offsets, make([]status, m.random.IntN(12))...) }

func (m *model) each(r Range, f func(*status)) {
	for o := r.First; o < r.Next; o++ {
		f(&m.offsets[o])
	}
}

func (m *model) all(f func(*status)) { m.each(Range{0, m.end()}, f) }

func (m *model) fetch() {
	lease, wanted := m.w.Lease(m.owner(), m.now), 1+m.random.Int64N(10)
	lowest, ready := int64(-1), int64(0)
	for o, s := range m.offsets {
		if s.ready() {
			ready++
			if lowest < 0 {
				lowest = int64(o)
			}
		}
	}
	ready = min(ready, max(m.w.Rules.LocksMax-m.w.counts.Locked, 0))
	if offset, count := m.w.Next(m.end()); count != ready || count > 0 && offset != lowest {
		m.Errorf("next is %d of %d, want %d of %d", offset, count, lowest, ready)
	}
	claims := m.w.Acquire(make([]Claim, 0, 3), lease, wanted, m.end())
	if (ready > 0) != (len(claims) > 0) || ready > 0 && claims[0].First != lowest {
		m.Errorf("got %v, with %d ready from %d", claims, ready, lowest)
	}
	var unsent []Unsent
	for i := range claims {
		c := &claims[i]
		wanted -= c.Len()
		if wanted < 0 {
			m.Errorf("%v are too many", claims)
		}
		if c.Next < m.end() && m.random.IntN(4) == 0 { // Only the last claim can be widened, so the limit is exceeded by one at most.
			m.w.Widen(c, lease, c.Next+1)
		}
		m.each(c.Range, func(s *status) {
			if !s.ready() || s.deliveries+1 != c.Deliveries || c.Deliveries > m.w.Rules.DeliveriesMax {
				m.Errorf("%v takes a record that is %+v", c, *s)
			}
			*s = status{acquired, c.Deliveries, lease.Owner, lease.deadline}
		})
		if m.random.IntN(4) == 0 {
			unsent = append(unsent, Unsent{Range{c.First + m.random.Int64N(c.Len()), c.Next}, m.random.IntN(2) == 0})
		}
	}
	m.w.ReturnUnsent(lease, unsent)
	for _, u := range unsent {
		m.each(u.Range, func(s *status) {
			*s = status{deliveries: s.deliveries - 1}
			if u.Absent {
				*s = status{state: finished}
			}
		})
	}
}

func (m *model) fail(s *status, backoff time.Duration) {
	switch {
	case s.deliveries >= m.w.Rules.DeliveriesMax:
		m.giveUp(s, exhausted)
	case backoff > 0:
		*s = status{deliveries: s.deliveries, deadline: m.now + backoff<<(s.deliveries-1)}
	default:
		*s = status{deliveries: s.deliveries}
	}
}

func (m *model) giveUp(s *status, cause state) {
	*s = status{state: cause, deliveries: s.deliveries}
	if !m.w.Rules.DeadLetters {
		*s = status{state: finished}
	}
}

func (m *model) acknowledge() {
	owner, valid := m.owner(), true
	var acks []Ack
	for o := m.w.start; o < m.end(); o++ {
		held := m.offsets[o].state == acquired && m.offsets[o].owner == owner
		if held && m.random.IntN(3) == 0 || !held && m.random.IntN(200) > 0 {
			continue
		}
		valid = valid && held
		v := Accept + Verdict(m.random.IntN(4))
		if last := len(acks) - 1; last >= 0 && acks[last].Next == o && m.random.IntN(2) == 0 {
			acks[last].Next++
		} else {
			acks = append(acks, Ack{Range{o, o + 1}, v})
		}
	}
	if err := m.w.Acknowledge(owner, acks, m.now); (err == nil) != valid {
		m.Errorf("%s acknowledges %v: %v", owner, acks, err)
	}
	for i := 0; valid && i < len(acks); i++ {
		m.each(acks[i].Range, func(s *status) {
			switch acks[i].Verdict {
			case Accept:
				*s = status{state: finished}
			case Release:
				m.fail(s, m.w.Rules.Backoff)
			case Reject:
				m.giveUp(s, rejected)
			case Renew:
				s.deadline = m.now + m.w.Rules.LockDuration
			}
		})
	}
}

func (m *model) expire() {
	m.w.Expire(m.now)
	m.all(func(s *status) {
		if s.deadline != 0 && s.deadline <= m.now {
			s.deadline = 0
			if s.state == acquired {
				m.fail(s, 0)
			}
		}
	})
}

func (m *model) rare() {
	switch m.random.IntN(5) {
	case 0:
		owner := m.owner()
		m.w.ReleaseOwner(owner)
		m.all(func(s *status) {
			if s.owner == owner {
				m.fail(s, 0)
			}
		})
	case 1:
		logStart := min(m.w.start+m.random.Int64N(6), m.end())
		m.w.Trim(logStart)
		m.each(Range{0, logStart}, func(s *status) {
			if s.state == available {
				*s = status{state: finished}
			}
		})
	case 2, 3:
		letters := m.w.Letters(1 + m.random.Int64N(20))
		m.w.Archived(letters)
		for _, l := range letters {
			m.each(l.Range, func(s *status) {
				if !s.archiving() || (s.state == rejected) != l.Rejected || s.deliveries != l.Deliveries {
					m.Errorf("letter %v for a record that is %+v", l, *s)
				}
				*s = status{state: finished}
			})
		}
	case 4:
		m.reload()
	}
}

// reload simulates a change to a new leader, which may lack the end of the log.
func (m *model) reload() {
	w, err := ParseState(m.w.AppendState(nil))
	if err != nil {
		m.Fatal(err)
	}
	w.Rules, m.w = m.w.Rules, w
	m.offsets = m.offsets[:max(m.end()-m.random.Int64N(2)*m.random.Int64N(30), 0)]
	w.Cut(m.end())
	m.all(func(s *status) {
		s.deadline = 0
		if s.state == acquired {
			*s = status{deliveries: s.deliveries - 1}
		}
	})
}

func (m *model) compare() {
	checkRuns(m.T, m.w)
	got := make([]status, m.end())
	for o := range m.w.start {
		got[o].state = finished
	}
	for _, r := range m.w.runs {
		for o := r.First; o < r.Next; o++ {
			got[o] = r.status
		}
	}
	var counts Counts
	lag, deadline := int64(0), Never
	for o, s := range m.offsets {
		if got[o] != s {
			m.Errorf("offset %d is %+v, want %+v", o, got[o], s)
		}
		if s.state != finished {
			lag++
		}
		if s.deadline != 0 {
			deadline = min(deadline, s.deadline)
		}
		switch {
		case s.state == acquired:
			counts.Locked++
		case s.archiving():
			counts.Archiving++
		case s.deliveries > 0:
			counts.Retrying++
		case s.state == finished && lag > 0:
			counts.Finished++
		}
	}
	if counts != m.w.Counts() || lag != m.w.Lag(m.end()) || deadline != m.w.Deadline() || counts.Locked > m.w.Rules.LocksMax+1 {
		m.Errorf("%+v, lag %d, deadline %d; want %+v, %d, %d", m.w.Counts(), m.w.Lag(m.end()), m.w.Deadline(), counts, lag, deadline)
	}
}

// checkRuns requires runs without holes, of which none could be merged or dropped.
func checkRuns(t *testing.T, w *Window) {
	next := w.start
	for i, r := range w.runs {
		if r.First != next || r.Len() <= 0 || i == 0 && r.state == finished ||
			i > 0 && r.status == w.runs[i-1].status || i == len(w.runs)-1 && r.fresh() {
			t.Errorf("run %d of %+v from %d", i, w.runs, w.start)
		}
		next = r.Next
	}
}
