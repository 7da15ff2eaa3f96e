package session

import (
	"bytes"
	"strings"
	"testing"
)

// Otherwise a coordinator that fails before the first write is committed would publish the will of a client that said goodbye.
func TestRepeatedReleaseWaitsForTheLogAgain(t *testing.T) {
	const now = 1_800_000_000_000
	for _, expiry := range []uint32{0, 60} {
		r := &Registry{Table: NewTable(1), SessionsMax: 1, BytesMax: 1000, Clustered: true, Alive: func(Address) bool { return true }}
		claim := Record{Token: 1, Expiry: expiry, Will: []byte("will")}
		store := func(d Decision) {
			t.Helper()
			if d.Status != OK || d.Step != Store {
				t.Fatalf("with expiry %d: %+v", expiry, d)
			}
			r.Store(now, "c", &d.Record)
		}
		store(r.Acquire(now, "c", claim, false, 0))
		store(r.Release(now, "c", claim, true, false))
		store(r.Release(now, "c", claim, true, true))
		if d := r.Release(now, "c", claim, true, false); d.Status == OK || d.Step != Nothing {
			t.Errorf("a connection released its session twice: %+v", d)
		}
	}
}

// A connection that has given up its session saves it without a body. If its node dies before the release, the client must
// not be told that the emptied session is still present.
func TestSessionSavedWithoutABodyIsNotResumed(t *testing.T) {
	const now = 1_800_000_000_000
	epoch := int64(0)
	alive := func(a Address) bool { return a.Epoch == epoch }
	r := &Registry{Table: NewTable(1), SessionsMax: 1, BytesMax: 1000, Clustered: true, Alive: alive}
	store := func(d Decision) Record {
		r.Store(now, "c", &d.Record)
		return d.Record
	}
	store(r.Acquire(now, "c", Record{Token: 1, Expiry: 60}, false, 0))
	store(r.Save("c", Record{Token: 1, Expiry: 60, Body: []byte("subscriptions")}))
	store(r.Save("c", Record{Token: 1}))
	epoch++
	if s := store(r.Acquire(now, "c", Record{Token: 2, Expiry: 60, Holder: Address{Epoch: epoch}}, false, 0)); s.Number != 2 {
		t.Errorf("the session is resumed as %+v", s)
	}
}

func TestSessionEndedWhileItsWillIsAppendedStaysEnded(t *testing.T) {
	const now = 1_800_000_000_000
	r := &Registry{Table: NewTable(1)}
	s := Record{Number: 1, Expiry: NeverExpires, Will: []byte("will"), Body: []byte("subscriptions")}
	r.Store(now, "c", &s)
	r.TakeWill("c", &s)

	ended, _ := r.Get("c") // This is how the offline queue ends a session that has lost messages.
	ended.Expiry, ended.Body = 0, nil
	r.Store(now, "c", &ended)

	r.WillDone("c", &s)
	if r.Store(now, "c", &s) != nil {
		t.Errorf("the session is back as %+v", s)
	}
}

func TestWillDoesNotBringBackABodyThatWasReplacedMeanwhile(t *testing.T) {
	const now = 1_800_000_000_000
	r := &Registry{Table: NewTable(1)}
	s := Record{Number: 1, Expiry: NeverExpires, Will: []byte("will"), Body: []byte("following")}
	r.Store(now, "c", &s)
	r.TakeWill("c", &s)
	r.Store(now, "c", &Record{Number: 1, Expiry: NeverExpires, Will: []byte("will"), Body: []byte("behind")})
	r.WillDone("c", &s)
	if string(s.Body) != "behind" || s.Will != nil {
		t.Errorf("the session is stored as %+v", s)
	}
}

func TestFullTableLetsMessagesInFlightGrowButNotSubscriptions(t *testing.T) {
	const now = 1_800_000_000_000
	r := &Registry{Table: NewTable(1), BytesMax: 1000, FilterBytes: func(body []byte) int { return bytes.Count(body, []byte("f")) }}
	r.Store(now, "stored", &Record{Number: 2, Expiry: NeverExpires, Body: make([]byte, 5000)})
	r.Store(now, "c", &Record{Number: 1, Token: 1, Expiry: 60, Body: []byte("f")})
	r.Loaded()
	f := func(body string, want Status) {
		t.Helper()
		d := r.Save("c", Record{Token: 1, Expiry: 60, Body: []byte(body)})
		if d.Status != want {
			t.Fatalf("got status %d, want %d", d.Status, want)
		}
		if d.Step == Store {
			r.Store(now, "c", &d.Record)
		}
	}
	f("ff", Full)
	f("f"+strings.Repeat("m", 600), OK)
	f("f"+strings.Repeat("m", 601), Full)
	f("f", OK)
}
