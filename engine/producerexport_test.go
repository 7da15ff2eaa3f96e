package engine

import (
	"testing"

	"millrace/diskio/disktest"
)

func TestRestartedLogKnowsItsProducersAfterAPowerCut(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, nil)
	send := func(sh *Shard) int64 {
		b := batchOf(3, 10, 1)
		a := appendOf(b)
		a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 1, 2, 0, 2
		if err := sh.Submit(a, b); err != nil {
			t.Fatal(err)
		}
		return s.sink.wait(t, 1)[0].BaseOffset
	}
	source := s.shard(1, ShardConfig{})
	send(source)
	if err := s.shard(2, ShardConfig{}).Restart(3, source.ProducersBelow(3)); err != nil {
		t.Fatal(err)
	}
	s, _ = crashed(t, s, disk, disktest.CrashDrop)
	sh := s.shard(2, ShardConfig{})
	if at, end := send(sh), sh.State().LogEnd; at != 0 || end != 3 {
		t.Errorf("the retry is answered with offset %d, and the log ends at %d", at, end)
	}
}
