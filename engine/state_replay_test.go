package engine

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/epochs"
	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/marks"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/txnindex"
)

// oldTransactions returns two replicas with these records, one in each segment and a day apart:
//
//	0 aborted, 1 its marker, 2 committed, 3 its marker: all of producer 1
//	4 aborted, 5 its marker: of producer 2, in leader epoch 1
//	6 to 8 plain
func oldTransactions(t *testing.T) (leader, r *testReplica) {
	leader, r = newPair(t, ShardConfig{SegmentBytes: 1})
	ok := expect(t, nil)
	step := func(a *Append, err error) {
		ok(a, err)
		r.catchUp(leader)
		r.late.Add(int64(24 * time.Hour))
	}
	step(leader.send(sent{producer: 1, key: "aborted", ticket: new(leader.Ticket())}))
	step(leader.end(markerOf(1, 0, false, false)))
	step(leader.send(sent{producer: 1, sequence: 1, key: "committed", ticket: new(leader.Ticket())}))
	step(leader.end(markerOf(1, 0, true, false)))
	leader.Lead(1, Unreplicated)
	step(leader.send(sent{producer: 2, key: "aborted", ticket: new(leader.Ticket())}))
	step(leader.end(markerOf(2, 0, false, false)))
	for range 3 {
		step(leader.put("plain=1"), nil)
	}
	r.wantStable(9, allAborted)
	return leader, r
}

const allAborted = "[{1 0 1} {2 4 5}]"

// rebuild restarts without the index store, after damage has changed the files.
func (r *testReplica) rebuild(damage func(segments []*segment)) {
	segments := r.list.Load().segments
	r.must(r.s.Close())
	damage(segments)
	r.must(r.disk.RemoveAll(filepath.Join(r.s.dir, indexstore.DirName)))
	r.open()
	r.SetReplicatedEnd(9)
	synctest.Wait()
}

// awaitBackground lets the replayer finish, and its rests pass.
func awaitBackground() { time.Sleep(time.Minute); synctest.Wait() }

// wantNoWrongOutcome checks each offset of oldTransactions: the shard either refuses to say whether it is aborted, or is right.
func (r *testReplica) wantNoWrongOutcome() {
	r.t.Helper()
	if stable := r.State().LastStable; stable != 9 {
		r.t.Fatalf("the last stable offset is %d", stable)
	}
	for offset, want := range map[int64]bool{0: true, 2: false, 4: true} {
		list, _, err := r.AppendAborted(nil, offset, offset+1, true)
		if err == nil && len(list) > 0 != want || err != nil && !errors.Is(err, ErrCorrupt) {
			r.t.Fatalf("offset %d: aborted %v, %v", offset, list, err)
		}
	}
}

func TestV105V106RebuildAcrossDamageServesNoAbortedRecord(t *testing.T) {
	kinds := map[string]func(r *testReplica, s *segment){
		"header":  func(r *testReplica, s *segment) { r.flipAt(s.path, ondisk.SegmentHeaderSize+inHeader) },
		"records": func(r *testReplica, s *segment) { r.flipAt(s.path, ondisk.SegmentHeaderSize+inRecords) },
		"missing": func(r *testReplica, s *segment) { r.must(r.disk.Remove(s.path)) },
		"empty":   func(r *testReplica, s *segment) { r.must(ondisk.ReplaceFile(r.disk, s.path, nil, true)) },
	}
	for name, damage := range kinds {
		for offset := 1; offset <= 5; offset++ {
			t.Run(fmt.Sprint(name, offset), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					leader, r := oldTransactions(t)
					r.rebuild(func(segments []*segment) { damage(r, segments[offset]) })
					r.wantDamage(fmt.Sprintf("%d-%d", offset, offset))
					r.wantNoWrongOutcome()
					r.must(r.s.checkpointer.checkpointAll(r.s.all()))
					r.restart(disktest.CrashDrop)
					r.SetReplicatedEnd(9)
					r.wantNoWrongOutcome()
					r.must(r.repairAll(leader))
					r.wantNoWrongOutcome()
					awaitBackground()
					for range 2 {
						r.wantStable(9, allAborted)
						if got := r.EpochAt(4); got != 1 {
							t.Fatalf("offset 4 is of epoch %d", got)
						}
						r.must(r.s.Close())
						r.open()
					}
				})
			})
		}
	}
}

func TestV105RecoveryKnowsThatAPlaceholderMayStandForAMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, intact := oldTransactions(t)
		leader.flip(3, inHeader)
		leader.wantDamage("3-3")
		r := newReplica(t, 3, leader.settings)
		r.copyDamaged(leader)
		r.rebuild(func([]*segment) {})
		r.wantNoWrongOutcome()
		r.must(r.repairAll(intact))
		awaitBackground()
		r.wantStable(9, allAborted)
	})
}

func TestV105RebuildReplaysTheSegmentBehindItsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLeader(t, ShardConfig{})
		ok := expect(t, nil)
		r.put("a=1")
		ok(r.send(sent{producer: 1, key: "aborted", ticket: new(r.Ticket())}))
		ok(r.end(markerOf(1, 0, false, false)))
		for range 2 {
			roll(r.Shard)
			r.put("b=2")
			r.late.Add(int64(12 * time.Hour))
		}
		want := r.DescribeState()
		r.rebuild(func(segments []*segment) { r.flipAt(segments[0].path, ondisk.SegmentHeaderSize+inRecords) })
		if got := r.DescribeState(); !reflect.DeepEqual(got, want) {
			t.Fatalf("the state is %q, want %q", got, want)
		}
	})
}

func TestV106RetentionDoesNotAgeUnreadRecordsByOlderOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, r := oldTransactions(t)
		r.settings.CleanupDelete, r.settings.RetentionAge = true, 7*24*time.Hour+time.Hour
		r.rebuild(func(segments []*segment) { r.must(r.disk.Remove(segments[1].path)) })
		r.Lead(2, Unreplicated)
		if r.must(r.retain(r.s.nowMillis(), true)); r.State().LogStart != 0 {
			t.Fatalf("the log starts at %d", r.State().LogStart)
		}
		r.late.Add(int64(2 * time.Hour))
		if r.must(r.retain(r.s.nowMillis(), true)); r.State().LogStart < 2 {
			t.Fatalf("the log still starts at %d", r.State().LogStart)
		}
	})
}

func TestV107StateOfAnEarlierReleaseIsChecked(t *testing.T) {
	begin := func(producer, offset int64) logstate.Append {
		h := model.AppendHeader{Kind: model.KindData, Flags: model.FlagTransactional, ProducerID: producer}
		h.BaseOffset, h.LastOffset = offset, offset
		return logstate.Append{Header: &h}
	}
	abort := func(sh *Shard, producer, first, offset int64) {
		sh.transactions.Note(begin(producer, first))
		marker := begin(producer, offset)
		marker.Header.Kind = model.KindControl
		marker.Stored = ondisk.AppendMarker(nil, *marker.Header, false)
		sh.transactions.Note(marker)
		sh.transactions.SetHighWatermark(offset + 1)
	}
	wrong := map[string]func(*Shard){
		"nothing":          func(*Shard) {},
		"aborted is shown": func(sh *Shard) { sh.transactions.Replace(new(txnindex.Replay), 0) },
		"left open":        func(sh *Shard) { sh.transactions.Note(begin(1, 2)) },
		"committed is hidden": func(sh *Shard) {
			sh.transactions.Replace(new(txnindex.Replay), 0)
			abort(sh, 1, 0, 3)
			abort(sh, 2, 4, 5)
		},
		"an epoch begins late": func(sh *Shard) { sh.epochsLocked().List = epochs.List{{}, {Epoch: 1, Start: 7}} },
	}
	for name, spoil := range wrong {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, r := oldTransactions(t)
				r.mu.Lock()
				spoil(r.Shard)
				r.mu.Unlock()
				r.must(r.s.checkpointer.checkpointAll(r.s.all()))
				b := r.s.index.NewBatch()
				b.DeleteKind(marks.UnreadKey, r.id)
				r.must(errors.Join(r.s.index.Commit(b, true), r.s.Close()))
				r.open()
				awaitBackground()
				r.must(r.s.Close())
				r.open()
				r.wantStable(9, allAborted)
				if r.mayNeedReplay() || r.EpochAt(4) != 1 {
					t.Fatalf("state %q, to be checked again: %v", r.DescribeState(), r.mayNeedReplay())
				}
			})
		})
	}
}

// A false alarm would tell operators that their consumers got wrong records.
func (r *testReplica) wantReplayToAgree() {
	r.t.Helper()
	replay, err := r.newReplay()
	r.must(err)
	r.must(replay.advance((*segment).withFile, math.MaxInt64, func() bool { return true }))
	r.mu.Lock()
	defer r.mu.Unlock()
	if replay.correctLocked(); replay.wrong != "" && !r.disk.IsCut() {
		r.t.Fatalf("a replay finds that %s", replay.wrong)
	}
}

func TestV105RepairByRecordsThatAreCompactedAwayEndsTheRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, r := newPair(t, ShardConfig{CleanupCompact: true})
		donors(leader, r)
		for _, records := range [][]string{{"a=1", "b=1", "c=1"}, {"b=2"}, {"d=1"}} {
			for _, record := range records {
				leader.put(record)
			}
			r.catchUp(leader)
			roll(r.Shard)
			r.late.Add(int64(24 * time.Hour))
		}
		leader.compact()
		s, at := r.place(1)
		r.rebuild(func([]*segment) { r.flipAt(s.path, at.From+inHeader) })
		awaitBackground()
		if r.replayMark.Spans() == nil {
			t.Fatal("the rebuild has read everything")
		}
		r.must(r.repairAll(leader))
		awaitBackground()
		if unread := r.replayMark.Spans(); unread != nil {
			t.Errorf("%v are still unread in %s", unread, keyedLog(t, r.Shard))
		}
	})
}
