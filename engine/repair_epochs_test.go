package engine

import (
	"errors"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

// A log that has only damaged chunks, and has lost its index store, knows no leader epoch of its records.
func TestLogThatIsAllDamageIsRepairedWithoutAFurtherAppend(t *testing.T) {
	leader, r := newPair(t, ShardConfig{})
	leader.fill(20)
	leader.Lead(1, Unreplicated)
	leader.fill(20)
	r.catchUp(leader)
	want := r.stored()
	roll(r.Shard)
	r.compress()
	r.wantShape("c0-39")

	chunks := map[int64]string{} // a path by a position in each
	for offset := range int64(40) {
		path, position, err := placeOnDisk(r.Shard, offset, ondisk.ChunkHeaderSize+1)
		r.must(err)
		chunks[position] = path
	}
	for position, path := range chunks {
		r.flipAt(path, position)
	}
	r.loseIndexStore(disktest.CrashKeep)

	other := newReplica(t, 3, ShardConfig{})
	other.Lead(2, Unreplicated)
	other.fill(40)
	repairLast := func(donor *testReplica) error {
		damage := r.Damage()
		return r.Repair(damage[len(damage)-1], donors(donor))
	}
	r.must(r.Reader().VerifyAll())
	if err := repairLast(other); !errors.Is(err, ErrNoCopy) {
		t.Fatalf("a repair from another history gives %v, want %v", err, ErrNoCopy)
	}

	// Each chunk that is repaired shows the epoch that follows the one before it.
	eventually(t, "all chunks are repaired", func() bool {
		r.must(r.Reader().VerifyAll())
		return len(r.Damage()) == 0 || (repairLast(leader) == nil && len(r.Damage()) == 0)
	})
	r.wantStored(want)
}
