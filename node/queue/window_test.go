package queue

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func newWindow() *Window {
	w := New(0)
	w.Rules = Rules{LockDuration: 30 * time.Second, DeliveriesMax: 5, LocksMax: 2000, Renew: true}
	return w
}

func take(w *Window, owner string, records, limit int64, now time.Duration) []Claim {
	return w.Acquire(make([]Claim, 0, 8), w.Lease(owner, now), records, limit)
}

func ack(t *testing.T, w *Window, first, next int64, v Verdict, now time.Duration) {
	t.Helper()
	if err := w.Acknowledge("a", []Ack{{Range{first, next}, v}}, now); err != nil {
		t.Fatal(err)
	}
}

func TestPoisonIsIsolatedBeforeTheLimit(t *testing.T) {
	w := newWindow()
	var got []string
	for claims := take(w, "a", 500, 4, 0); len(claims) > 0; claims = take(w, "a", 500, 4, 0) {
		c := claims[0]
		got = append(got, fmt.Sprintf("%d-%d#%d", c.First, c.Next-1, c.Deliveries))
		ack(t, w, c.First, c.Next, Release, 0)
	}
	if want := "0-3#1 0-3#2 0-3#3 0-1#4 0-0#5 1-1#5 2-2#4 2-2#5 3-3#4 3-3#5"; strings.Join(got, " ") != want || w.Start() != 4 {
		t.Errorf("got %v and start %d, want %s", got, w.Start(), want)
	}
}

func TestPoisonTakesNoNeighbourAtAnyLimit(t *testing.T) {
	const poison = 40
	for limit := int16(2); limit <= 25; limit++ {
		w := newWindow()
		w.Rules.DeliveriesMax = limit
		for claims := take(w, "a", 500, 100, 0); len(claims) > 0; claims = take(w, "a", 500, 100, 0) {
			verdict := Accept
			if slices.ContainsFunc(claims, func(c Claim) bool { return c.First <= poison && poison < c.Next }) {
				verdict = Release
			}
			for _, c := range claims {
				ack(t, w, c.First, c.Next, verdict, 0)
			}
		}
		if w.Tally.Acknowledged[Accept] != 99 || w.Tally.Exhausted != 1 {
			t.Errorf("limit %d: %+v", limit, w.Tally)
		}
	}
}

func TestBackoffDoubles(t *testing.T) {
	w, now := newWindow(), time.Duration(0)
	w.Rules.Backoff = 20 * time.Minute
	for _, pause := range []time.Duration{20 * time.Minute, 40 * time.Minute, backoffMax, backoffMax} {
		take(w, "a", 1, 1, now)
		ack(t, w, 0, 1, Release, now)
		now += pause
		if w.Deadline() != now || w.Expire(now-1) || len(take(w, "a", 1, 1, now-1)) > 0 || !w.Expire(now) {
			t.Fatalf("deadline %v, want %v", w.Deadline(), now)
		}
	}
}

func TestManyRunsPauseNewOffsetsOnly(t *testing.T) {
	w := newWindow()
	w.Rules.Backoff = time.Second
	for len(take(w, "a", 2, 1<<30, 0)) > 0 {
		ack(t, w, w.End()-1, w.End(), Accept, 0)
		ack(t, w, w.End()-2, w.End()-1, Release, 0)
	}
	w.Expire(time.Second)
	if claims := take(w, "a", 1, 1<<30, time.Second); len(w.runs) != RunsMax || len(claims) != 1 || claims[0].First != 0 {
		t.Errorf("%d runs, then %v", len(w.runs), claims)
	}
}

func TestGoldenState(t *testing.T) {
	w := newWindow()
	w.Rules.DeadLetters = true
	take(w, "a", 300, 300, 0)
	ack(t, w, 0, 100, Accept, 0)
	ack(t, w, 101, 103, Release, 0)
	ack(t, w, 103, 104, Reject, 0)
	ack(t, w, 104, 290, Accept, 0)
	if got, want := hex.EncodeToString(w.AppendState(nil)), "c801"+"010000"+"020001"+"010201"+"ba010100"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSteadyStateDoesNotAllocate(t *testing.T) {
	w, claims, state := newWindow(), make([]Claim, 0, 8), make([]byte, 0, 64)
	if n := testing.AllocsPerRun(100, func() {
		c := w.Acquire(claims, w.Lease("a", 0), 10, 1<<40)
		acks := [...]Ack{{c[0].Range, Accept}}
		_ = w.Acknowledge("a", acks[:], 0)
		w.AppendState(state)
	}); n > 0 || w.Start() != 1010 {
		t.Errorf("%v allocations, start %d", n, w.Start())
	}
}

func TestParseStateTakesAnyBytes(t *testing.T) {
	random, parsed := rand.New(rand.NewPCG(1, 2)), 0
	for range 50_000 {
		src := make([]byte, random.IntN(11))
		for i := range src {
			src[i] = []byte{0, 1, 2, 3, 4, 0x80, 0xff}[random.IntN(7)]
		}
		if w, err := ParseState(src); err == nil {
			parsed++
			checkRuns(t, w)
			if again, err := ParseState(w.AppendState(nil)); err != nil || again.start != w.start || !slices.Equal(again.runs, w.runs) {
				t.Fatalf("%x: %v, then %v, %v", src, w, again, err)
			}
		}
	}
	if parsed < 100 {
		t.Errorf("only %d inputs were valid", parsed)
	}
}
