package lsm

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/internal/sys"
)

// HostFS returns the file system of the host, which in the simulation is its simulated disk.
func HostFS() vfs.FS {
	if disk, _ := sys.SimulatedDisk(); sys.Simulated {
		return disk.(interface{ PebbleFS() vfs.FS }).PebbleFS()
	}
	return vfs.Default
}
