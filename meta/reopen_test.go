package meta

import (
	"errors"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"millrace/diskio/disktest"
)

func TestFailedNodeReopensInTheSameProcess(t *testing.T) {
	// Large enough that a few commands fill a memtable, which rotates the log, flushes and compacts.
	command := append(number(1), make([]byte, memTableBytes/4)...)
	for name, fault := range map[string]disktest.Fault{
		"log write":       {Kind: disktest.KindWrite, Path: ".log"},
		"log fsync":       {Kind: disktest.KindSync, Path: ".log"},
		"log creation":    {Kind: disktest.KindCreate, Path: ".log"},
		"log reuse":       {Kind: disktest.KindRename, Path: ".log"},
		"table creation":  {Kind: disktest.KindCreate, Path: ".sst"},
		"table fsync":     {Kind: disktest.KindSync, Path: ".sst"},
		"table read":      {Kind: disktest.KindRead, Path: ".sst"},
		"manifest write":  {Kind: disktest.KindWrite, Path: "MANIFEST"},
		"directory fsync": {Kind: disktest.KindSyncDir, Path: "meta"},
	} {
		t.Run(name, func(t *testing.T) {
			defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
			disk, c := disktest.New(1), &counter{}
			n := mustOpen(t, testOptions(disk.PebbleFS(), &counter{}))
			acknowledged := mustPropose(t, n, 1)
			fault.Times = -1
			disk.Inject(fault)
			var err error
			waitFor(t, func() bool {
				_, err = n.Propose(t.Context(), 1, command)
				if err == nil {
					acknowledged++
				}
				return err != nil || acknowledged > 1000
			})
			if !errors.Is(err, ErrFailed) || !errors.Is(err, syscall.EIO) {
				t.Errorf("propose on a failed disk: %v", err)
			}
			disk.ClearFaults()
			if _, err := Open(t.Context(), testOptions(disk.PebbleFS(), c)); !errors.Is(err, ErrInUse) {
				t.Errorf("open before the failed node is closed: %v", err)
			}
			if err := n.Close(); err != nil {
				t.Error(err)
			}

			n = mustOpen(t, testOptions(disk.PebbleFS(), c))
			if found := mustPropose(t, n, 0); found != acknowledged && found != acknowledged+1 {
				t.Errorf("%d commands after reopening, %d were acknowledged", found, acknowledged)
			}
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}
