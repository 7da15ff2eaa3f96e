package meta

import (
	"context"
	"errors"
	"syscall"
	"testing"

	"millrace/diskio/disktest"
)

// A disk that is briefly full or unwritable must not fail the node. Accepted proposals wait, new ones are refused, and the node
// resumes by itself.
func TestNodeWaitsForRoom(t *testing.T) {
	disk := disktest.New(1)
	c := &counter{}
	n := mustOpen(t, testOptions(disk.PebbleFS(), c))
	mustPropose(t, n, 1)
	propose := func() chan error {
		done := make(chan error, 1)
		go func() { _, err := n.Propose(context.Background(), 1, number(1)); done <- err }()
		return done
	}
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS} {
		disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: "meta", Times: -1, Err: cause})
		done := propose()
		waitFor(t, func() bool { return n.Waiting() != nil })
		if _, err := n.Propose(t.Context(), 1, number(1)); !errors.Is(err, ErrShort) || !errors.Is(err, cause) {
			t.Errorf("propose meanwhile: %v", err)
		}
		select {
		case err := <-done:
			t.Errorf("%v: %v", cause, err)
		default:
		}
		disk.ClearFaults()
		if err := <-done; err != nil {
			t.Errorf("after %v: %v", cause, err)
		}
		waitFor(t, func() bool { return n.Waiting() == nil })
	}
	disk.SetCapacity(disk.Used() + reserveBytes/2)
	if _, err := n.Propose(t.Context(), 1, number(1)); !errors.Is(err, ErrShort) {
		t.Errorf("propose with little room: %v", err)
	}
	disk.SetCapacity(0)
	if sum := mustPropose(t, n, 1); sum != 5 || n.Failed() != nil {
		t.Errorf("sum %d, failed %v", sum, n.Failed())
	}
	// A stop does not wait.
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: "meta", Times: -1, Err: syscall.ENOSPC})
	done := propose()
	waitFor(t, func() bool { return n.Waiting() != nil })
	_ = n.Close()
	if err := <-done; err == nil {
		t.Error("acknowledged and not written")
	}
	c = &counter{}
	again := mustOpen(t, testOptions(disk.Crash(disktest.CrashDrop).PebbleFS(), c))
	defer again.Close()
	if sum, _ := c.state(); sum != 5 {
		t.Errorf("sum %d after a restart", sum)
	}
}
