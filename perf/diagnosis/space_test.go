package diagnosis

import (
	"strings"
	"testing"

	"millrace/perf/forecast"
)

func fillingIn(node int32, hours, fitHours float64) []forecast.Disk {
	return []forecast.Disk{{
		Node: node, Directory: "/data", Trend: forecast.Grows, FullInSeconds: 3600 * hours, FitSeconds: 3600 * fitHours,
		Fillers: []forecast.Filler{{Topic: "logs", Bytes: 4e9, Shorten: true, SegmentSeconds: 900 * fitHours}, {Topic: "state", Bytes: 1e9}},
	}}
}

func TestFillingDisks(t *testing.T) {
	check(t, "", "No limit of this load", func(n []Node) { n[0].Space = fillingIn(1, 25, 48) })

	twoDisks := func(n []Node) {
		n[0].Space = fillingIn(1, 20, 48)
		n[2].Space = fillingIn(3, 5, 72)
	}
	check(t, "disk_full_soon", "No limit of this load was found. The disk of node 3 (/data) will be full in 5 h.", twoDisks)
	check(t, "disk_full_soon", "filled by logs (4.0 GB), state (1.0 GB). Within a day 2 disks will be full, on nodes 1, 3.", twoDisks)
	check(t, "disk_full_soon", "A retention of 2 days would fit logs, and deletes its older records: "+
		"`millrace topic alter logs --config retention.ms=172800000 --config segment.ms=43200000`. []", twoDisks)

	check(t, "disk_full_soon", "`millrace topic alter logs --config retention.bytes=8388608`", func(n []Node) {
		n[0].Space = fillingIn(1, 0.1, 0)
		n[0].Space[0].FitBytes = 8 << 20
	})
	check(t, "disk_full_soon", "no retention of these topics would leave a tenth free", func(n []Node) {
		n[0].Space = fillingIn(1, 5, 0)
		n[0].Space[0].Fillers[0].Shorten = false
	})
}

func TestCompressionThatIsBehind(t *testing.T) {
	disk := forecast.Disk{Directory: "/data", CompressionLagSeconds: 1200}
	disk.Sizes = forecast.Sizes{DiskBytes: 5e9, ArrivedBytes: 20e9, WaitingBytes: 3e9}
	check(t, "", "No limit of this load", func(n []Node) { n[1].Space = []forecast.Disk{disk} })

	s := healthy()
	s.Nodes[0].Space, s.Nodes[1].Space = []forecast.Disk{disk}, []forecast.Disk{disk}
	const want = "the records arrived as 40.0 GB (ratio 4.0); 6.0 GB are due for compression at rest"
	if got := Diagnose(s).Stored.Compression(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	disk.CompressionBehind = true
	check(t, "compression_behind", "Compression on node 2 (/data) does not keep up: 3.0 GB wait, for up to 20 min", func(n []Node) {
		n[1].Space = []forecast.Disk{disk}
	})
}

func TestForecastsBlockNoRestart(t *testing.T) {
	disks := fillingIn(1, 5, 48)
	disks[0].CompressionBehind = true
	all := (&Health{HasController: true, Nodes: []NodeHealth{{ID: 1, State: "up", Disks: disks}}}).Conditions()
	if len(all) != 2 || !all.Healthy() || all[1].Kind != CompressionLags ||
		!strings.HasPrefix(all[0].Text, "Node 1: /data will be full in 5 h. Until then it is filled by logs") {
		t.Errorf("got %+v", all)
	}
}
