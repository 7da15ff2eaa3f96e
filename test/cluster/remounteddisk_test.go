package cluster

import (
	"testing"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// The host has not rebooted, and the failed disk could not record its failure. Still the log has lost its tail.
func TestLeaderOnARemountedDiskLosesNoRecord(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, old := l.NewDisk(), l.Nodes[0]
		l.Need(disk != nil)
		old.Settings["log.dirs"] = disk.DataDir
		l.StartAll()
		p := l.NewPartition(old)
		l.Exec("sync", "--file-system", disk.Mount)
		p.Write(old, "second")
		for _, n := range l.Others(old) { // so that nobody fences the leader
			n.Pause(t)
		}
		disk.Fail()
		for _, n := range l.Nodes {
			n.Kill(t)
		}
		disk.Remount()
		l.StartAll()
		p.Write(l.Node(old.AwaitPartition(t, p.Topic, 0, brokertest.InSync).Leader), "third")
		p.AwaitEverywhere("first second third")
	})
}
