package doctor

import (
	"math"

	"millrace/diskio"
)

// appends reports how appends are written to a directory: through io_uring or with plain system calls.
func appends(h Host, d *Directory) Finding {
	f := Finding{Check: "appends", Level: OK, Found: diskio.DescribeAppends(d.Probe.RingBytesMin(h.Disk))}
	if d.Probe.RingBytesMin(h.Disk) == math.MaxInt64 {
		f.Says = d.Probe.Reason
		if h.Disk.Backend == diskio.BackendPosix {
			f.Says = "set by millrace.io.backend"
		}
	}
	return f
}
