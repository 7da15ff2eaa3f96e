package doctor

import (
	"math"

	"millrace/diskio"
)

// appends names the way that appends take into a directory.
func appends(h Host, d *Directory) Finding {
	f := Finding{Check: "appends", Level: OK, Found: diskio.DescribeAppends(d.Probe.RingBytesMin(h.Disk))}
	if d.Probe.RingBytesMin(h.Disk) == math.MaxInt64 {
		f.Says = d.Probe.Reason
		if h.Disk.Backend == diskio.BackendPosix {
			f.Says = "as millrace.io.backend says"
		}
	}
	return f
}
