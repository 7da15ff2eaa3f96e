package meta

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"millrace/diskio/lsm"
	"millrace/internal/fields"
	"millrace/perf"
)

func snapshotFiles(fs vfs.FS, dir string) []string {
	names, _ := fs.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, lsm.SnapshotSuffix) })
}

func TestN100CommandsGoOnWhileTheStateIsEncoded(t *testing.T) {
	g := startGroup(t, 3, ClusterOptions{AuditInterval: 10 * time.Millisecond})
	g.hosts[0].propose(0)
	g.agreed(g.hosts...)
	var journals []*journal
	for _, h := range g.hosts {
		journals = append(journals, journalOf(h.n()))
		journalOf(h.n()).stalled.Lock()
	}
	backup, v := make(chan error, 1), uint64(0)
	func() {
		defer func() {
			for _, j := range journals {
				j.stalled.Unlock()
			}
		}()
		before := journals[0].views.Load()
		go func() { _, _, err := g.hosts[0].n().Backup(g.ctx, nil); backup <- err }()
		g.await("commands beside a stalled audit, snapshot and backup", func() bool {
			v++
			g.hosts[0].propose(v)
			return v > 100 && journals[0].views.Load() >= before+3
		})
	}()
	g.must(<-backup)
	for _, h := range g.hosts {
		m := h.n().Metrics()
		g.await("a snapshot and an audit", func() bool {
			v++
			h.propose(v)
			return m.Snapshots.Load()+m.SnapshotsReceived.Load() > 1 && m.Audits.Load() > 0
		})
		if m.AuditMismatches.Load() > 0 || m.StepMax.Load() == 0 {
			t.Errorf("%d mismatches; the longest step took %d ns", m.AuditMismatches.Load(), m.StepMax.Load())
		}
	}
}

// Earlier releases hash the state in one piece, and decode a snapshot message in one piece.
func TestN101StreamedStateHasTheReleasedBytes(t *testing.T) {
	long := bytes.Repeat([]byte("state"), 100_000)
	state := freeze(map[uint8]Machine{2: &counter{sum: 5, count: 6}, 1: &journal{all: long}, 3: &journal{}})
	want := slices.Concat(appendWords([]byte{1, 1}, uint64(len(long))), long, appendWords([]byte{2}, 16, 5, 6), appendWords([]byte{3}, 0))
	var got buffer
	d, err := state.encode(t.Context(), &got)
	if err != nil || !bytes.Equal(got.b, want) || d != (digest{int64(len(want)), perf.CRC32C(want)}) {
		t.Errorf("encoded %d of %d bytes with the digest %+v: %v", len(got.b), len(want), d, err)
	}
	m := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Snapshot: &raftpb.Snapshot{Metadata: firstSnapshot(1)}}
	whole, sent := proto.CloneOf(m), fields.Bytes(outgoing{state: state, message: encodeRaft(m)})
	whole.Snapshot.Data = want
	if released := (&raftpb.Message{}); proto.Unmarshal(sent[1:], released) != nil || !proto.Equal(released, whole) {
		t.Error("an earlier release reads another message")
	}
	for _, message := range [][]byte{sent, encodeRaft(whole)} {
		if parsed, state, err := parseRaft(message[1:]); err != nil || !proto.Equal(parsed, m) || !bytes.Equal(state, want) {
			t.Errorf("parsed %v with %d bytes of state: %v", parsed, len(state), err)
		}
		if _, _, err := parseRaft(message[1 : len(message)-1]); err == nil {
			t.Error("a message without its last byte was accepted")
		}
	}
}

func TestN102LargeSnapshotIsEncodedOnceAndNeverWholeInMemory(t *testing.T) {
	const stateBytes = 16 << 20
	j := &journal{all: make([]byte, stateBytes, stateBytes+1024)}
	o := testOptions(vfs.Default, &journal{})
	o.Dir, o.SnapshotEntries, o.SnapshotFiles = t.TempDir()+"/meta", 20, func() bool { return true }
	n := mustOpen(t, o)
	mustPropose(t, n, 1)
	mustPropose(t, n, 1) // after the copy of a new directory
	live := journalOf(n)
	live.mu.Lock()
	live.all = j.all
	live.mu.Unlock()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	views := live.views.Load()
	snapshots := n.Metrics().Snapshots.Load() // A slow start has taken one.
	for range 20 {
		mustPropose(t, n, 1)
	}
	waitFor(t, func() bool { return n.Metrics().Snapshots.Load() > snapshots })
	runtime.ReadMemStats(&after)
	allocated, views := after.TotalAlloc-before.TotalAlloc, live.views.Load()-views
	t.Logf("a snapshot of %d bytes and its copy allocated %d", stateBytes, allocated)
	if allocated > stateBytes/3 || views > 2 { // The first attempt ends as soon as the state proves large.
		t.Errorf("the state was encoded %d times, which allocated %d bytes", views, allocated)
	}
	o.EnsureDefaults()
	if c := readCopy(&o); c == nil || len(c.state) < stateBytes {
		t.Error("the copy lacks the state")
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	o.Machines = map[uint8]Machine{1: j}
	j.all = nil
	n = mustOpen(t, o)
	if !bytes.Equal(j.commands(), live.commands()) {
		t.Errorf("%d of %d bytes after a restart", len(j.commands()), len(live.commands()))
	}
	closeSoon(t, n)
}

func TestN103SnapshotFilesNeedTheLevelOfTheLeader(t *testing.T) {
	for _, inline := range []bool{true, false} {
		g := newGroup(t, ClusterOptions{})
		g.inline = inline
		g.add().propose(1)
		g.inline = true // The new member's own level is that of an empty state.
		h := g.add()
		g.agreed(g.hosts...)
		h.crash()
		h.start()
		if files := snapshotFiles(h.disk, "meta"); len(files) != oneIf(!inline) || len(g.agreed(g.hosts...)) != 1 {
			t.Errorf("inline %v: the new member has the snapshot files %q", inline, files)
		}
	}
}

func TestN103DamagedSnapshotFileIsRefusedAndRepaired(t *testing.T) {
	for how, damage := range map[string]func(*testing.T, string, int64){"overwritten": overwrite, "cut": truncate, "removed": nil} {
		o := testOptions(vfs.Default, &counter{})
		o.Dir, o.SnapshotEntries = t.TempDir()+"/meta", 3
		useSnapshotFiles(&o, true)
		n, proposed := mustOpen(t, o), uint64(0)
		waitFor(t, func() bool { proposed = mustPropose(t, n, 1); return n.Metrics().Snapshots.Load() > 1 })
		closeSoon(t, n)
		files := snapshotFiles(o.FS, o.Dir)
		if len(files) != 1 {
			t.Fatalf("snapshot files %q", files)
		}
		path := o.Dir + "/" + files[0]
		verify := func() error {
			b, err := readFile(o.FS, path)
			return errors.Join(err, lsm.VerifySnapshot(bytes.NewReader(b), int64(len(b))))
		}
		if err := verify(); err != nil {
			t.Fatal(err)
		}
		if damage != nil {
			damage(t, path, fileSize(t, path)-8)
		} else if err := o.FS.Remove(path); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(t.Context(), o); !errors.Is(err, ErrDamaged) || !strings.Contains(fmt.Sprint(err), files[0]) || verify() == nil {
			t.Fatalf("%s: %v; the scrubber finds %v", how, err, verify())
		}
		if _, err := RepairDir(t.Context(), o, true); err != nil {
			t.Fatal(err)
		}
		n = mustOpen(t, o)
		if sum := mustPropose(t, n, 0); sum != proposed {
			t.Errorf("%s: %d of %d commands after the repair", how, sum, proposed)
		}
		closeSoon(t, n)
	}
}
