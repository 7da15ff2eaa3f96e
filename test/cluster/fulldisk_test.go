package cluster

import (
	"os"
	"slices"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// diskFilling evaluates this alert:
//
//	MillraceDiskFilling: millrace_disk_free_bytes / millrace_disk_size_bytes < 0.1
func diskFilling(l *lab.Lab, n *bt.Node) bool {
	return l.Gauge(n, "millrace_disk_free_bytes")/l.Gauge(n, "millrace_disk_size_bytes") < 0.1
}

// Each remedy for MillraceSpaceLow and MillraceDiskFilling is applied to three disks that records have filled.
func TestV01RemediesForFullDisksWorkOnRealDisks(t *testing.T) {
	bt.Long(t)
	lab.Run(t, 3, func(l *lab.Lab) {
		var disks []*lab.Disk
		for _, n := range l.Nodes {
			disk := l.NewDisk()
			l.Need(disk != nil)
			disks, n.Settings["log.dirs"] = append(disks, disk), disk.DataDir
			l.Exec("fallocate", "-l", "144M", disk.Mount+"/other")
		}
		l.Set("log.retention.check.interval.ms", "1000")
		l.StartAll()
		p := l.NewPartition(l.Nodes[0], bt.CompressAfter, "-1")
		for _, remedy := range []struct {
			name  string
			apply func()
		}{
			{"delete records after a restart", func() {
				l.Nodes[1].Kill(t)
				l.Nodes[1].Restart(t)
				p.DeleteCommitted()
			}},
			{"lower retention.ms", func() { p.SetConfig("retention.ms", "1") }},
			{"add space", func() {
				for _, disk := range disks {
					l.Exec("rm", disk.Mount+"/other")
				}
			}},
		} {
			p.SetConfig("retention.ms", "-1")
			leader := p.CurrentLeader()
			p.FillWithRecords(500_000, leader)
			bt.Require(t, "the error of ListOffsets", bt.Dial(t, leader.Addr).ListOffset(p.Topic, 0, -1).ErrorCode, 0)
			for _, n := range l.Nodes {
				bt.Require(t, "whether MillraceDiskFilling fires before: "+remedy.name, diskFilling(l, n), true)
			}
			remedy.apply()
			l.Await("writes resume after: "+remedy.name, func() bool { return p.Offer(-1, 1) == nil })
			l.Await("the alerts clear after: "+remedy.name, func() bool {
				return !slices.ContainsFunc(l.Nodes, func(n *bt.Node) bool { return l.SpaceLow(n) || diskFilling(l, n) })
			})
			p.AwaitISR(3)
		}
	})
}

func TestV14FullFollowerIsFreedByALeaderOfTheLastRelease(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, small := l.NewDisk(), l.Nodes[2]
		l.Need(disk != nil)
		small.Settings["log.dirs"] = disk.DataDir
		l.Exec("fallocate", "-l", "170M", disk.Mount+"/other")
		for _, n := range l.Nodes { // A newer founder could choose a feature level that the release does not have.
			n.Binary = released
		}
		l.StartAll()
		small.Stop(l.T)
		small.Binary = ""
		small.Restart(l.T)

		p := l.NewPartition(l.Nodes[0])
		p.FillWithRecords(500_000, small)
		p.AwaitISR(2)
		p.DeleteCommitted()
		p.AwaitISR(3)
	})
}
