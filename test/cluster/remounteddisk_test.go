package cluster

import (
	"testing"

	"millrace/test/brokertest"
)

// The host has not rebooted, and the failed disk could not record its failure. Still the log has lost its tail.
func TestLeaderOnARemountedDiskLosesNoRecord(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		disk, old := l.newDisk(), l.Nodes[0]
		l.need(disk != nil)
		old.Settings["log.dirs"] = disk.dataDir
		l.start()
		p := l.newPartition(old)
		l.run("sync", "--file-system", disk.mount)
		p.write(old, "second")
		for _, n := range l.Others(old) { // so that nobody fences the leader
			n.Pause(t)
		}
		disk.fail()
		for _, n := range l.Nodes {
			n.Kill(t)
		}
		disk.remount()
		l.start()
		p.write(l.Node(old.AwaitPartition(t, p.topic, 0, brokertest.InSync).Leader), "third")
		p.awaitEverywhere("first second third")
	})
}
