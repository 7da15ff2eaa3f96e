package meta

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// This also pins the format of Pebble's log, which invalidChunk reads by itself.
func TestV35EveryWrongBitInTheLogIsNoticed(t *testing.T) {
	o := Options{Dir: filepath.Join(t.TempDir(), "meta"), NodeID: 1, Sync: true, Machines: map[uint8]Machine{1: &counter{}}}
	n := mustOpen(t, o)
	for i := range uint64(5) {
		mustPropose(t, n, i)
	}
	paths, _ := filepath.Glob(o.Dir + "/*.log")
	path := paths[len(paths)-1]
	log, err := os.ReadFile(path)
	number, notNumber := strconv.Atoi(strings.TrimSuffix(filepath.Base(path), ".log"))
	if err := errors.Join(err, notNumber, n.Close(), Check(t.Context(), o)); err != nil || len(log) == 0 {
		t.Fatalf("%d bytes: %v", len(log), err)
	}
	if _, found := invalidChunk(log, uint32(number+4)); found {
		t.Error("the earlier content of a reused file counts as damage")
	}
	for bit := range 8 * len(log) {
		damaged := bytes.Clone(log)
		damaged[bit/8] ^= 1 << (bit % 8)
		if _, found := invalidChunk(damaged, uint32(number)); !found {
			t.Fatalf("bit %d of %d bytes goes unnoticed", bit, len(log))
		}
	}
	log[len(log)-1] ^= 1
	if err := os.WriteFile(path, log, 0o600); err != nil || Check(t.Context(), o) == nil {
		t.Errorf("Check is content: %v", err)
	}
}
