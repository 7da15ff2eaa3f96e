package backup

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/node/membership"
	"millrace/objstore"
	"millrace/perf"
)

func example() State {
	return State{Taken: time.UnixMilli(1_800_000_000_000), Protection: membership.Protection{Logins: true, ACLs: true}, Machines: []byte{1}}
}

func (s *State) encode() []byte { return s.seal(append(make([]byte, stateHeaderBytes), s.Machines...)) }

func (s *State) decodeWhole(src []byte) error {
	return s.decode(src, perf.CRC32C(src[min(4, len(src)):]))
}

func TestN104ComparingWithABackupKeepsOnlyTheClusterState(t *testing.T) {
	first := []byte{1, 1, 0, 0, 0, 0, 0, 0, 0, 2, 'o', 'k'}
	s, store := example(), objstore.Dir(t.TempDir())
	s.Machines = slices.Concat(first, make([]byte, readPieceBytes+100))
	f := func(object []byte, wanted extent, want []byte, wantErr error) {
		t.Helper()
		if err := objstore.PutBytes(t.Context(), store, "s", object); err != nil {
			t.Fatal(err)
		}
		got, err := readState(t.Context(), store, objstore.Object{Name: "s", Size: int64(len(object))}, wanted)
		if !errors.Is(err, wantErr) || !slices.Equal(got.Machines, want) || cap(got.Machines) > len(want) {
			t.Errorf("kept %d bytes, want %d; error %v", cap(got.Machines), len(want), err)
		}
	}
	object := s.encode()
	f(object, meta.FirstMachineEnd, first, nil)
	f(object, allMachines, s.Machines, nil)
	object[len(object)-1]++
	f(object, meta.FirstMachineEnd, nil, errDamaged)
}

func TestGoldenState(t *testing.T) {
	text, err := os.ReadFile("testdata/state-v1.hex")
	if err != nil {
		t.Fatal(err)
	}
	want := example()
	if got := hex.EncodeToString(want.encode()); got != strings.TrimSpace(string(text)) {
		t.Fatalf("encoded as %s", got)
	}
	var got State
	if err := got.decodeWhole(want.encode()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded as %+v, %v", got, err)
	}
	for i := range want.encode() {
		flipped := want.encode()
		flipped[i] ^= 0x10
		if a, b := got.decodeWhole(flipped), got.decodeWhole(want.encode()[:i]); a != errDamaged || b != errDamaged {
			t.Errorf("flipped at %d: %v; cut there: %v", i, a, b)
		}
	}
}

func TestNewestState(t *testing.T) {
	s := example()
	good, newer := s.encode(), s.encode()
	newer[4]++
	binary.BigEndian.PutUint32(newer, perf.UpdateCRC32C(0, newer[4:]))
	store := objstore.Dir(t.TempDir())
	for name, data := range map[string][]byte{stateName(1, 9): good, stateName(1, 10): good,
		stateName(2, 1): good[:5], stateName(3, 1): newer,
		"state/notes.txt": nil, stateName(0, 1): nil} {
		if err := objstore.PutBytes(t.Context(), store, "c/"+name, data); err != nil {
			t.Fatal(err)
		}
	}
	f := func(epochMax uint64, want string, wantSkipped int) {
		t.Helper()
		skipped, got := 0, ""
		if s, err := NewestState(t.Context(), objstore.Sub(store, "c"), epochMax, func(error) { skipped++ }); err != nil {
			got = err.Error()
		} else {
			got = s.Name
		}
		if !strings.Contains(got, want) || skipped != wantSkipped {
			t.Errorf("up to epoch %d: %s, %d skipped; want %s, %d", epochMax, got, skipped, want, wantSkipped)
		}
	}
	f(0, "none of the 1 backups", 1)
	f(1, stateName(1, 10), 0)
	f(2, stateName(1, 10), 1)
	f(3, "newer release", 0)
	if err := objstore.PutBytes(t.Context(), store, "photos/a", nil); err != nil {
		t.Fatal(err)
	}
	if ids, err := Clusters(t.Context(), store); err != nil || !slices.Equal(ids, []string{"c"}) {
		t.Errorf("clusters %q, %v", ids, err)
	}
}

func TestJudge(t *testing.T) {
	f := func(claim cluster.StoreClaim, highest uint64, want error) {
		t.Helper()
		got := Judge(&cluster.Image{Store: claim}, highest)
		if !errors.Is(got, want) || want != nil && !errors.Is(got, objstore.ErrFenced) {
			t.Errorf("%+v with owner %d: %v, want %v", claim, highest, got, want)
		}
	}
	f(cluster.StoreClaim{}, 0, errUnclaimed)
	f(cluster.StoreClaim{}, 1, ErrOutranked)
	f(cluster.StoreClaim{Epoch: 2}, 0, ErrNoOwner)
	f(cluster.StoreClaim{Epoch: 2}, 1, ErrNoOwner)
	f(cluster.StoreClaim{Epoch: 2}, 2, nil)
	f(cluster.StoreClaim{Epoch: 2}, 3, ErrOutranked)
	f(cluster.StoreClaim{Epoch: 2, Drill: true}, 2, ErrDrill)
}
