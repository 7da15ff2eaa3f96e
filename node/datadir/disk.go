package datadir

import "syscall"

// Disk describes a data directory and its file system.
type Disk struct {
	Directory  string `json:"directory"`
	Backend    string `json:"backend"` // the I/O backend used for writes
	Reason     string `json:"reason"`  // why that backend was chosen
	TotalBytes int64  `json:"total_bytes"`
	FreeBytes  int64  `json:"free_bytes"` // available to the broker
	Cordoned   bool   `json:"cordoned"`   // it gets no new partitions
	Full       bool   `json:"full"`       // it refuses records for lack of space
	Error      string `json:"error,omitempty"`
}

// Disks describes the data directories.
func (d *Set) Disks() (list []Disk) {
	for _, at := range d.list {
		disk := Disk{Directory: at.path}
		disk.Cordoned, _ = d.Cordoned(at.store)
		if at.fs != nil {
			disk.Backend, disk.Reason = at.fs.Backend()
		}
		disk.TotalBytes, disk.FreeBytes = at.sizes()
		disk.Full = at.store.Metrics().SpaceLow.Load() != 0
		if err := at.store.Failed(); err != nil {
			disk.Error = err.Error()
		}
		list = append(list, disk)
	}
	return list
}

// sizes returns the size of the directory's file system and the bytes available to the broker, or -1 for both.
func (at *directory) sizes() (total, free int64) {
	var stat syscall.Statfs_t
	if syscall.Statfs(at.path, &stat) != nil {
		return -1, -1
	}
	return int64(stat.Blocks) * stat.Bsize, int64(stat.Bavail) * stat.Bsize
}
