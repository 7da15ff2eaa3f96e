package engine

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

// openSimulated opens a store on a simulated disk, without timed checkpoints.
func openSimulated(t *testing.T, disk *disktest.Disk) *testStore {
	return openTest(t, (&history{disk: disk}).options())
}

// sendSequence appends one record of producer 7 and waits for it.
func (s *testStore) sendSequence(sh *Shard, epoch int16, sequence int32) *Append {
	s.t.Helper()
	b := batchOf(1, 1000, int64(sequence))
	a := appendOf(b)
	a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 7, epoch, sequence, sequence
	if err := submitPastMaintenance(sh, a, b); err != nil {
		s.t.Fatal(err)
	}
	return s.sink.wait(s.t, 1)[0]
}

// Every kind of state must be as it was when the log last ended at the cut, wherever a crash interrupts the truncation.
func TestRetryAfterTruncationIsNotStoredTwice(t *testing.T) {
	config := ShardConfig{SegmentBytes: 4 << 10}
	run := func(t *testing.T, checkpoint bool, operations int64) (finished bool) {
		disk := disktest.New(1)
		s := openSimulated(t, disk)
		sh := s.shard(0, config)
		for sequence := range int32(8) {
			s.sendSequence(sh, 0, sequence)
		}
		want := sh.DescribeState()
		for sequence := range int32(7) {
			s.sendSequence(sh, 1, sequence)
		}
		if checkpoint {
			if err := s.checkpointer.checkpointAll(s.all()); err != nil {
				t.Fatal(err)
			}
		}
		disk.CutAfter(operations)
		finished = sh.Truncate(8) == nil
		if got := sh.DescribeState(); finished && !reflect.DeepEqual(got, want) {
			t.Fatalf("after the truncation:\n%v\nwant\n%v", got, want)
		}
		disk.Cut()
		s.Close()
		s = openSimulated(t, disk.Crash(disktest.CrashKeep))
		defer s.Close()
		sh = s.shard(0, config)
		if !finished && sh.State().LogEnd == 15 {
			return false
		}
		if got := sh.DescribeState(); !reflect.DeepEqual(got, want) {
			t.Fatalf("after a crash at operation %d:\n%v\nwant\n%v", operations, got, want)
		}
		if a := s.sendSequence(sh, 0, 3); !a.Duplicate || a.BaseOffset != 3 {
			t.Fatalf("retry: %+v", a)
		}
		return finished
	}
	for _, checkpoint := range []bool{false, true} {
		t.Run(fmt.Sprint("checkpoint=", checkpoint), func(t *testing.T) {
			for operations := int64(0); !run(t, checkpoint, operations); operations++ {
				if operations > 1000 {
					t.Fatal("the truncation never succeeds")
				}
			}
		})
	}
}

func TestKindsOfKeysAreDistinct(t *testing.T) {
	kinds := append(ondisk.ShardKinds(stateKeys()), ondisk.KeyClean)
	slices.Sort(kinds)
	if len(slices.Compact(slices.Clone(kinds))) != len(kinds) {
		t.Errorf("a kind of key is used twice: %s", kinds)
	}
}
