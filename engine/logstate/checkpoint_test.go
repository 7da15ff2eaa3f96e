package logstate

import (
	"testing"

	"millrace/engine/ondisk"
)

func TestCutPacked(t *testing.T) {
	f := func(packed, wantKey, wantValue, wantRest string) {
		t.Helper()
		e, rest := CutPacked([]byte(packed))
		if string(e.Key) != wantKey || string(e.Value) != wantValue || string(rest) != wantRest {
			t.Errorf("%q: key %q, value %q, rest %q", packed, e.Key, e.Value, rest)
		}
		if wantValue == "" && e.Value != nil {
			t.Errorf("%q: an empty value is no deletion", packed)
		}
	}
	f("producer\x02okrest", "producer", "ok", "rest")
	f("producer\x00rest", "producer", "", "rest")
	f("producer\x03ok", "", "", "")
	f("producer", "", "", "")
}

// unsavedBytes is a state that saves its bytes once.
type unsavedBytes struct {
	State
	unsaved []byte
}

func (s *unsavedBytes) Checkpoint(c *Checkpoint) func() {
	if s.unsaved == nil {
		return nil
	}
	c.Packed = s.unsaved
	s.unsaved = nil
	return func() { s.unsaved = c.Packed }
}

func TestCheckpointThatIsGivenBackIsTakenAgain(t *testing.T) {
	set, shared := Set{&unsavedBytes{}, &unsavedBytes{unsaved: []byte("change")}}, new(ondisk.CheckpointValue)
	for range 2 {
		parts, retries := set.Checkpoint(shared)
		if parts[0].Packed != nil || string(parts[1].Packed) != "change" || parts[1].Shared != shared || len(retries) != 1 {
			t.Fatalf("parts %+v with %d retries", parts, len(retries))
		}
		retries[0]()
	}
}
