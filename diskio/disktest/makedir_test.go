package disktest

import (
	"syscall"
	"testing"

	"millrace/diskio"
)

func TestMakeDirIsDurableAfterAnInterruptedAttempt(t *testing.T) {
	const dir = "/var/lib/data"
	for after := range int64(5) {
		d := New(1)
		d.Inject(Fault{Kind: KindSyncDir, After: after, Times: -1})
		_ = diskio.MakeDir(d, dir)
		d.ClearFaults()
		noError(t, diskio.MakeDir(d, dir))
		if _, err := d.Crash(CrashDrop).List(dir); err != nil {
			t.Errorf("after %d fsyncs of the first attempt: %v", after, err)
		}
	}
}

func TestMakeDirReportsAFailedFsyncOfAnExistingDirectory(t *testing.T) {
	d := New(1)
	noError(t, d.MkdirAll("/data"))
	d.Inject(Fault{Kind: KindSyncDir, Err: syscall.EACCES})
	noError(t, diskio.MakeDir(d, "/data"))
	d.Inject(Fault{Kind: KindSyncDir})
	wantError(t, diskio.MakeDir(d, "/data"), syscall.EIO)
}
