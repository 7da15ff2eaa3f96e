package overlay

import (
	"strings"
	"testing"
)

func TestMissedHasherIsRefused(t *testing.T) {
	o := Overlay{}
	for _, name := range []string{"map.go", "table.go", "runtime.go", "runtime_fast64.go"} {
		o["src/internal/runtime/maps/"+name] = "typ.Hasher(a); t.Hasher(b)"
	}
	if err := o.replaceHashers("src"); err == nil || !strings.Contains(err.Error(), "but has 1") {
		t.Errorf("got %v", err)
	}
}
