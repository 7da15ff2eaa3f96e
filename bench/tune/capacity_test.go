package tune

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestEstimate(t *testing.T) {
	f := func(c Capacity, plain, fsync, cold Load) {
		t.Helper()
		c.estimate()
		if c.Plain != plain || c.Fsync != fsync || c.ColdRead != cold {
			t.Errorf("%+v", c)
		}
	}
	disk := Disk{WriteMB: 128, ReadMB: 128}
	f(Capacity{Disks: []Disk{disk}, CPUs: 2, CPUSecondsPerGB: 2}, Load{128, "disk"}, Load{64, "disk"}, Load{64, "disk"})
	f(Capacity{Disks: []Disk{disk, disk}, CPUs: 1, CPUSecondsPerGB: 5}, Load{200, "CPU"}, Load{128, "disk"}, Load{128, "disk"})
	f(Capacity{Disks: []Disk{disk}, CPUs: 1}, Load{128, "disk"}, Load{64, "disk"}, Load{64, "disk"}) // The cost was too small to measure.
}

func TestMeasureDisk(t *testing.T) {
	d, err := measureDisk(t.Context(), t.TempDir(), time.Millisecond, 1)
	if err != nil || !(d.WriteMB > 0 && d.ReadMB > 0 && d.IOPS > 0 && d.FsyncP99 > 0) {
		t.Errorf("%+v, %v", d, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := measureDisk(ctx, t.TempDir(), time.Hour, 1<<40); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
}
