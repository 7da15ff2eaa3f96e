package engine

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/inspect"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// gapLog is a single broker's shard on real files, whose second segment is given up.
type gapLog struct {
	*testReplica
	options Options
	lost    *segment
	backup  []byte
	sent    map[int64]int64 // producers by offset
}

// newGapLog writes a script, stops and repairs. "1" is a record of that producer, "1c" its commit, "1a" its abort, and "|" a roll.
func newGapLog(t *testing.T, script string) *gapLog {
	l := &gapLog{testReplica: &testReplica{t: t, disk: disktest.New(1)}, options: testOptions(t, t.TempDir()), sent: map[int64]int64{}}
	l.start()
	ok, sequences := expect(t, nil), map[int64]int32{}
	for step := range strings.FieldsSeq(script) {
		switch producer := int64(step[0] - '0'); {
		case step == "|":
			roll(l.Shard)
		case len(step) == 1:
			a := ok(l.send(sent{producer: producer, sequence: sequences[producer], ticket: new(l.Ticket())}))
			l.sent[a.BaseOffset] = producer
			sequences[producer]++
		default:
			ok(l.end(markerOf(producer, 0, step[1] == 'c', false)))
		}
	}
	l.lost = l.list.Load().segments[1]
	l.must(l.s.Close())

	var err error
	l.backup, err = os.ReadFile(l.lost.path)
	l.must(errors.Join(err, os.Remove(l.lost.path), inspect.Repair(l.options.Dir, l.options.FS, true, func(string) {})))
	return l
}

func (l *gapLog) start() {
	l.s = openTest(l.t, l.options)
	l.Shard = l.s.shard(0, l.settings)
}

func (l *gapLog) loseIndex() { l.must(os.RemoveAll(filepath.Join(l.options.Dir, indexstore.DirName))) }

// unmark leaves the gap as the repair of release 0.6 wrote it.
func (l *gapLog) unmark() {
	m := l.lost.meta()
	l.must(os.WriteFile(l.lost.path, ondisk.AppendGap(segmentHeaderOf(l.id, &m), l.identity, m.Epoch, m.Base, m.End), 0o644))
}

// committed returns the offsets that a read_committed consumer gets from a copy of the log.
func (l *gapLog) committed(sh *Shard) string {
	var offsets []int64
	stored := readAll(l.t, sh, 0, 1<<20)
	for offset := range sh.State().LastStable {
		aborted, _, err := sh.AppendAborted(nil, offset, offset+1, true)
		l.must(err)
		producer, served := l.sent[offset]
		for _, a := range aborted {
			served = served && a.ProducerID != producer
		}
		if served && string(stored[offset]) == "v" {
			offsets = append(offsets, offset)
		}
	}
	return fmt.Sprint(offsets)
}

// wantEverywhere starts the broker, and checks it and a new replica: at once, after a restart, and after an index rebuild.
func (l *gapLog) wantEverywhere(want string) {
	l.t.Helper()
	for round := range 3 {
		if round == 2 {
			l.loseIndex()
		}
		l.start()
		added := newReplica(l.t, 2, ShardConfig{})
		added.catchUp(l.testReplica)
		if own, copied := l.committed(l.Shard), l.committed(added.Shard); own != want || copied != want {
			l.t.Fatalf("start %d: the log serves %s and its copy %s, want %s", round, own, copied, want)
		}
		l.must(l.s.Close())
	}
}

func TestV130GapKeepsTheOutcomesOfTransactions(t *testing.T) {
	f := func(name, script, want, wantInDoubt string) {
		for _, unmarked := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", of an earlier release: ", unmarked), func(t *testing.T) {
				known, doubted := newGapLog(t, script), newGapLog(t, script)
				if unmarked {
					known.unmark()
					doubted.unmark()
				}
				known.wantEverywhere(want)
				doubted.loseIndex()
				doubted.wantEverywhere(wantInDoubt)
			})
		}
	}
	f("lost abort", "1 | 1 1a | 1 1c", "[3]", "[3]")
	f("lost commit", "1 | 1 1c | 1 1a 2 2c", "[0 5]", "[5]")
	f("last marker of its producer", "1 | 1c | 2 2c", "[0 2]", "[2]")
	f("both end behind the gap", "1 2 | 3 3a | 1c 2a 3 3c", "[0 6]", "[6]")
	f("more transactions than offsets", "1 2 | 2c | 1c 2 2a", "[0 1]", "[]")
	f("newest segment", "1 2 | 1a 2c", "[1]", "[]")
}

func TestBackupReplacesARewrittenGap(t *testing.T) {
	l := newGapLog(t, "1 | 1 1c | 2 2c")
	for range 2 {
		l.start()
		l.must(l.rewriteUnchanged(l.lost.base))
		if s := l.list.Load().segments[1]; !s.markedAsGap() || s.compacted {
			t.Fatalf("%s is no uncompacted gap", s.path)
		}
		l.must(l.s.Close())
	}

	l.must(os.WriteFile(l.lost.path, l.backup[:len(l.backup)-1], 0o644))
	l.start()
	l.must(l.s.Close())
	if _, err := os.Stat(l.lost.path); err != nil {
		t.Fatalf("a backup that is not whole must be kept: %v", err)
	}

	l.must(os.WriteFile(l.lost.path, l.backup, 0o644))
	l.wantEverywhere("[0 1 3]")
}

func TestV130BackupEndsTheDoubt(t *testing.T) {
	l := newGapLog(t, "1 | 1 1c | 1 1a")
	l.loseIndex()
	l.wantEverywhere("[]")
	l.must(os.WriteFile(l.lost.path, l.backup, 0o644))
	l.start()
	eventually(t, "the log is replayed", func() bool { return !l.mayNeedReplay() })
	l.must(l.s.Close())
	l.wantEverywhere("[0 1]")
}

func TestV131CopyOfAGapVerifiesNoRecords(t *testing.T) {
	l := newGapLog(t, "1 1c | 1 1c | 1 1c")
	l.start()
	added := newReplica(t, 2, ShardConfig{CleanupCompact: true})
	added.catchUp(l.testReplica)
	added.compact()
	v, err := added.VerifyCopy(2, 4)
	if err != nil || len(v.Intact) > 0 {
		t.Fatalf("intact: %v, %v", v.Intact, err)
	}
}

func TestV131MovedLogOfAOnceCompactedTopicGoes(t *testing.T) {
	leader, moved := newPair(t, ShardConfig{CleanupCompact: true})
	donors(leader, moved)
	for range 3 {
		leader.put("a=1")
	}
	moved.catchUp(leader)
	leader.compact()

	added := newReplica(t, 3, ShardConfig{})
	added.catchUp(leader)
	moved.must(moved.s.RetireShards(moved.id))
	moved.wantSetAside(nil, 0, added)
}

func TestV131ReplayPassesCompactedOffsetsInATransaction(t *testing.T) {
	leader, ok := newLeader(t, ShardConfig{CleanupCompact: true}), expect(t, nil)
	ok(leader.send(sent{producer: 1, key: "b", ticket: new(leader.Ticket())}))
	leader.put("a=1")
	ok(leader.end(markerOf(1, 0, true, false)))
	leader.put("a=2")
	leader.compact()

	added := newReplica(t, 3, ShardConfig{})
	added.catchUp(leader)
	replay, err := added.newReplay()
	added.must(err)
	added.must(replay.advance((*segment).withFile, math.MaxInt64, func() bool { return true }))
	if _, at := added.place(1); at.Header.Kind != model.KindEmpty || replay.unread != nil {
		t.Fatalf("offset 1 is %s, and %v count as unread", at.Header.Kind, replay.unread)
	}
}
