package engine

import (
	"fmt"
	"testing"
	"time"

	"millrace/diskio/disktest"
)

func TestThreatenedDiskTakesFromTheLargestExcess(t *testing.T) {
	const mib, limit = 1 << 20, 4
	// f gives each log so many MiB beyond its limit. The third follows, the fourth is compacted and the fifth tiered.
	f := func(spare int64, excess [5]int64, want string, wantPressed bool) {
		t.Helper()
		disk := disktest.New(1)
		s := openOnDisk(t, disk, 1)
		var shards []*Shard
		for i, bytes := range excess {
			sh := s.shard(i, ShardConfig{CleanupDelete: true, RetentionAge: Forever, RetentionBytes: limit * mib, SegmentBytes: mib,
				CleanupCompact: i == 3, RemoteStorage: i == 4})
			for tag := range limit + bytes {
				s.append(sh, batchOf(1, mib, tag))
			}
			shards = append(shards, sh)
		}
		shards[2].Follow(1)

		s.sizeLimiter.stop <- struct{}{} // The test takes the place of the goroutine.
		disk.SetCapacity(disk.Used() + spare*mib + mib/2)
		s.space.Check()
		s.sizeLimiter.look()

		var starts []int64
		for _, sh := range shards {
			starts = append(starts, sh.State().LogStart)
		}
		if got, pressed := fmt.Sprint(starts), s.compressor.Urgent(); got != want || pressed != wantPressed {
			t.Errorf("with %d MiB spare and the excess %v: the log starts are %s and the urgency %v, want %s and %v", spare, excess, got,
				pressed, want, wantPressed)
		}
	}
	f(12, [5]int64{4, 8, 0, 9, 9}, "[0 0 0 0 0]", false)
	f(12, [5]int64{4, 8, 9, 0, 0}, "[0 0 0 0 0]", true)
	f(6, [5]int64{4, 8, 5, 0, 0}, "[0 3 0 0 0]", true)
	f(6, [5]int64{0, 0, 12, 0, 0}, "[0 0 3 0 0]", true)
	f(6, [5]int64{4, 8, 11, 0, 0}, "[0 2 3 0 0]", true)
	f(0, [5]int64{3, 4, 0, 0, 0}, "[0 4 0 0 0]", true)
}

func TestFollowerShedsNothingThatWaitsForCompression(t *testing.T) {
	const limit = 5000
	r := newReplica(t, 1, ShardConfig{SegmentBytes: limit, CompressAfter: time.Hour})
	r.must(r.s.Close())
	o := r.s.opts
	o.ReserveBytes = 1 << 20
	r.s = openTest(t, o)
	r.s.sizeLimiter.stop <- struct{}{} // The test takes the place of the goroutine.
	r.ensure()
	r.Lead(0, Unreplicated)
	r.fill(200)
	r.Follow(1)
	defer r.pauseCompression()()
	r.s.EnableCompression()
	config := r.Config()
	config.CleanupDelete, config.RetentionAge, config.RetentionBytes = true, Forever, limit
	r.SetConfig(&config)

	sheds := func(spare int64) bool {
		r.disk.SetCapacity(r.disk.Used() + o.ReserveBytes + spare)
		r.s.space.Check()
		r.s.sizeLimiter.look()
		return r.State().LogStart > 0
	}
	if sheds(1000) || sheds(-1000) {
		t.Fatalf("a threatened or full disk has left only %s", r.shape())
	}

	plain := config
	plain.CompressAfter = -1
	r.SetConfig(&plain)
	if !sheds(1000) {
		t.Fatalf("a threatened disk keeps %s, which stay as they are", r.shape())
	}
}

func TestLimitFreesADiskThatIsTooFullToCompress(t *testing.T) {
	r := newReplica(t, 1, ShardConfig{SegmentBytes: 5000, CompressAfter: time.Hour})
	r.must(r.s.Close())
	o := r.s.opts
	o.ReserveBytes = 1 << 20 // Deleting needs some.
	r.s = openTest(t, o)
	r.ensure()
	r.Lead(0, Unreplicated)
	r.fill(200)
	defer r.pauseCompression()() // as for want of room
	r.s.EnableCompression()
	config := r.Config()
	config.CleanupCompact, config.CleanupDelete, config.RetentionAge, config.RetentionBytes = true, true, Forever, 5000
	r.SetConfig(&config)
	if !r.keepsAfter(0, 0) {
		t.Fatal("a disk with room does not wait for compression")
	}

	r.disk.SetCapacity(r.disk.Used() + o.ReserveBytes/2)
	r.s.space.Check()
	if r.keepsAfter(0, 0) {
		t.Fatalf("a full disk keeps %s", r.shape())
	}
}
