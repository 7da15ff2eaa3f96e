package engine

import (
	"errors"
	"testing"

	"millrace/diskio/disktest"
)

func TestD21RestartedLogKnowsItsProducersAfterAPowerCut(t *testing.T) {
	leader, ok := newLeader(t, ShardConfig{}), expect(t, nil)
	ok(leader.send(sent{producer: 1, plain: true}))
	producers := leader.ProducersBelow(1)
	for cut, finished := int64(1), false; !finished; cut++ {
		r := newReplica(t, uint64(cut), ShardConfig{})
		r.disk.CutAfter(cut)
		r.must(r.Restart(1, producers))
		r.Lead(0, Unreplicated)
		_, err := r.send(sent{producer: 2, plain: true})
		finished = err == nil && !r.disk.IsCut()
		for _, mode := range []disktest.CrashMode{disktest.CrashKeep, disktest.CrashDrop} {
			if r.restart(mode); r.State().LogStart == 0 {
				if finished {
					t.Fatal("the log has not started over")
				}
				continue
			}
			r.Lead(1, Unreplicated)
			if a := ok(r.send(sent{producer: 1, plain: true})); !a.Duplicate || a.BaseOffset != 0 {
				t.Fatalf("cut after %d operations: the retry is answered with offset %d", cut, a.BaseOffset)
			}
		}
	}
}

func TestRestartedLogIsMovedWithItsProducers(t *testing.T) {
	b := newBudgeted(t, 1000, "/a", "/b")
	source, sh := b.stores[0].shard(1, ShardConfig{}), b.stores[0].shard(2, ShardConfig{})
	b.flood(source, 3)
	err := errors.Join(sh.Restart(3, source.ProducersBelow(3)), sh.Move(t.Context(), b.stores[1].Store, nil, new(MoveProgress)))
	if err != nil || len(sh.Producers()) != 3 {
		t.Errorf("%v; producers %+v", err, sh.Producers())
	}
}
