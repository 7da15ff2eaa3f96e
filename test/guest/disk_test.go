package guest

import (
	"encoding/binary"
	"fmt"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/diskio"
)

const diskBytes = 8 << 30

// disk is a file system in the guest. The device mapper lies between it and its device, and can hold all reads and writes.
type disk struct {
	t          *testing.T
	name       string
	fileSystem string
	dataDir    string
}

// mountDisks mounts the disks of newMachine with default options.
func mountDisks(t *testing.T, fileSystems ...string) (disks []disk) {
	for i, kind := range fileSystems {
		name := fmt.Sprintf("vd%c", 'a'+i)
		d := disk{t: t, name: name, fileSystem: kind, dataDir: "/" + name + "/data"}
		d.control(unix.DM_DEV_CREATE, 0)
		d.control(unix.DM_TABLE_LOAD, 0)
		d.resume()

		must(t, os.Mkdir("/"+name, 0o755))
		must(t, unix.Mount(fmt.Sprintf("/dev/dm-%d", i), "/"+name, kind, 0, ""))
		disks = append(disks, d)
	}
	return disks
}

// hang suspends the device without telling the file system.
func (d disk) hang() (thaw func()) {
	d.control(unix.DM_DEV_SUSPEND, unix.DM_SUSPEND_FLAG|unix.DM_SKIP_LOCKFS_FLAG)
	return d.resume
}

func (d disk) resume() { d.control(unix.DM_DEV_SUSPEND, 0) }

// control sends a command to the device mapper. Only DM_TABLE_LOAD reads the table, which maps the whole device.
func (d disk) control(command uintptr, flags uint32) {
	var request struct {
		header     unix.DmIoctl
		target     unix.DmTargetSpec
		parameters [32]byte
	}
	request.header = unix.DmIoctl{
		Version:      [3]uint32{unix.DM_VERSION_MAJOR},
		Data_size:    uint32(binary.Size(request)),
		Data_start:   unix.SizeofDmIoctl,
		Target_count: 1,
		Flags:        flags,
	}
	copy(request.header.Name[:], d.name)
	request.target.Length = diskBytes / 512
	copy(request.target.Target_type[:], "linear")
	copy(request.parameters[:], "/dev/"+d.name+" 0")

	mapper, err := os.Open("/dev/mapper/control")
	must(d.t, err)
	defer mapper.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, mapper.Fd(), command, uintptr(unsafe.Pointer(&request))); errno != 0 {
		d.t.Fatalf("command %#x of the device mapper for %s: %v", command, d.name, errno)
	}
}

// readBytes returns how much has been read from the device.
func (d disk) readBytes() int64 {
	var stat unix.Stat_t
	must(d.t, unix.Stat(d.dataDir, &stat))
	traffic, _ := diskio.DeviceTraffic(diskio.Place{Device: stat.Dev})
	return traffic.ReadBytes
}
