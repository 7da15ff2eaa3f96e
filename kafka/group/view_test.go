package group

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"

	"millrace/internal/fields"
)

func TestViewKeepsItsState(t *testing.T) {
	r, s := rand.New(rand.NewPCG(3, 4)), NewStore()
	var views []io.WriterTo
	var wanted [][]byte
	for i := range 600 {
		if _, err := s.Apply(randomCommand(r)); err != nil {
			t.Fatal(err)
		}
		if i%20 == 0 {
			views = append(views, s.View())
			wanted = append(wanted, fields.Bytes(views[len(views)-1]))
		}
	}
	for i, view := range views {
		if !bytes.Equal(fields.Bytes(view), wanted[i]) {
			t.Fatalf("view %d has changed", i)
		}
	}
	for _, id := range s.IDs() {
		if _, err := s.Apply(AppendCommand(nil, []Change{{kind: kindDeleteGroup, Group: id}})); err != nil {
			t.Fatal(err)
		}
	}
	if s.usage != (usage{}) || s.offsets != 0 || s.byKind != NewStore().byKind || len(s.TopicsKept())+len(s.live)+s.unused.Len() > 0 {
		t.Errorf("without groups the store has %+v", s.contents)
	}
}
