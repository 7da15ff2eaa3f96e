package engine

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/ondisk"
)

func TestOldAbortedTransactionsLeaveMemory(t *testing.T) {
	r := newLeader(t, ShardConfig{})
	for i := range int32(300) { // at the offsets 2i and 2i+1
		expect(t, nil)(r.send(sent{producer: 1, sequence: i, ticket: new(r.Ticket())}))
		expect(t, nil)(r.end(markerOf(1, 0, false, false)))
	}
	checkpoint := func() { r.must(r.s.checkpointer.checkpointAll(r.s.all())) }
	f := func(from, upTo int64, want string) {
		t.Helper()
		list, end, err := r.AppendAborted(nil, from, upTo, true)
		r.must(err)
		if fmt.Sprintf("%d from %d up to %d", len(list), list[0].First, end) != want {
			t.Errorf("%d to %d: %d from %d up to %d; want %s", from, upTo, len(list), list[0].First, end, want)
		}
	}
	checkpoint()
	for range 2 {
		if _, _, err := r.AppendAborted(nil, 0, 10, false); err != ErrNeedsLoad {
			t.Errorf("an event loop reads the archive: %v", err)
		}
		f(0, 600, "257 from 0 up to 513")
		f(101, 106, "3 from 100 up to 106")
		f(590, 600, "5 from 590 up to 600")
		r.restart(disktest.CrashDrop)
		r.Lead(2, 600)
	}

	r.Follow(2)
	r.must(r.Truncate(400))
	r.Lead(3, 400)
	_, err := r.DeleteRecords(202)
	r.must(err)
	f(202, 400, "99 from 202 up to 400")
	checkpoint()
	f(202, 400, "99 from 202 up to 400")

	b := r.s.index.NewBatch()
	var lastBlock []byte
	r.must(r.s.index.ScanKind(ondisk.KeyArchive, r.id, func(key, _ []byte) error {
		lastBlock = slices.Clone(key)
		return nil
	}))
	b.SetState(ondisk.KeyArchive, r.id, indexstore.StateEntry{Key: lastBlock})
	r.must(r.s.index.Commit(b, false))
	if _, _, err := r.AppendAborted(nil, 202, 400, true); !errors.Is(err, ErrStorage) {
		t.Errorf("with a block missing: %v", err)
	}
	r.must(r.s.DropShards(r.id))
	if _, _, err := r.AppendAborted(nil, 202, 400, true); !errors.Is(err, ErrShardDeleted) {
		t.Errorf("after the deletion: %v", err)
	}
}

func TestAbortedTransactionsLeaveMemoryAfterAFailedTruncation(t *testing.T) {
	r := newLeader(t, ShardConfig{})
	for i := range int32(300) {
		expect(t, nil)(r.send(sent{producer: 1, sequence: i, ticket: new(r.Ticket())}))
		expect(t, nil)(r.end(markerOf(1, 0, false, false)))
	}

	r.Follow(1)
	remove := r.disk.Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ondisk.SegmentSuffix, Err: syscall.ENOSPC})
	if err := r.Truncate(598); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("truncation on a full disk: %v", err)
	}
	remove()

	r.Lead(2, 600)
	r.must(r.s.checkpointer.checkpointAll(r.s.all()))
	if _, _, err := r.AppendAborted(nil, 0, 10, false); err != ErrNeedsLoad {
		t.Errorf("the oldest transactions are not archived: %v", err)
	}
	all, err := r.transactions.AllAborted(600)
	if err != nil || len(all) != 300 {
		t.Errorf("%d aborted transactions, want 300: %v", len(all), err)
	}
}
