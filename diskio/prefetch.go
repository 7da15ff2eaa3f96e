package diskio

import (
	"os"

	"golang.org/x/sys/unix"
)

// Prefetcher is a Mapping that can read ahead of a sequential reader.
type Prefetcher interface {
	// Prefetch is Load for bytes that nobody needs yet. It blocks, may read beyond end, and leaves errors to the reader.
	Prefetch(pos, end int64)
}

// Prefetch implements Prefetcher, for the engine's read-ahead. While one runs, every Load of the mapping, its own included, reads
// through stream.
func (m *mapping) Prefetch(pos, end int64) {
	m.prefetches.Add(1)
	defer m.prefetches.Add(-1)
	_ = m.Load(pos, end)
}

// stream reads a range through the kernel's sequential read-ahead without copying it, and reports whether it succeeded.
// Read-ahead allocates large folios, whereas MADV_WILLNEED allocates single pages: 0.08 against 0.42 CPU-s/GB on ext4.
func (m *mapping) stream(pos, end int64) bool {
	null, err := unix.Open(os.DevNull, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(null)
	for pos < end {
		if n, err := unix.Sendfile(null, m.f.fd.get(), &pos, int(end-pos)); n <= 0 && err != unix.EINTR {
			return err == nil // the end of the file
		}
	}
	return true
}
