package diskio

import (
	"fmt"

	"golang.org/x/sys/unix"

	"millrace/internal/sys"
)

// Traffic counts the bytes of completed transfers.
type Traffic struct{ ReadBytes, WrittenBytes int64 }

// DeviceTraffic returns what the block device that holds a place has transferred, for all processes. ok is false for a file system
// without a device of its own, such as NFS, btrfs or an overlay. It does not wait for the device.
func DeviceTraffic(p Place) (t Traffic, ok bool) {
	stat, err := sys.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(p.Device), unix.Minor(p.Device)))
	if err != nil {
		return t, false
	}
	return parseTraffic(string(stat))
}

// parseTraffic reads the third and the seventh field, which count sectors of 512 bytes on every device.
func parseTraffic(stat string) (t Traffic, ok bool) {
	var other, read, written int64
	_, err := fmt.Sscan(stat, &other, &other, &read, &other, &other, &other, &written)
	return Traffic{read * 512, written * 512}, err == nil
}
