package cluster

import (
	"slices"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func TestN60FollowerWithAFullDiskLeavesTheISR(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		disk, leader, follower := l.newDisk(), l.Nodes[0], l.Nodes[2]
		l.need(disk != nil)
		follower.Settings["log.dirs"] = disk.dataDir
		l.set("replica.lag.time.max.ms", "3600000") // it must leave because of the disk, not for lag
		l.start()
		p := l.newPartition(leader)
		free := disk.fill()
		leader.AwaitPartition(t, p.topic, 0, func(state brokertest.Partition) bool {
			l.check(p.produce(leader, -1, strings.Repeat("v", 200_000)))
			return !slices.Contains(state.ISR, follower.ID)
		})
		free()
		leader.AwaitPartition(t, p.topic, 0, brokertest.InSync)
	})
}

// The full disk also stops the node's Raft log, so it does not learn that its resignation took effect.
func TestN60LeaderWithAFullDiskReportsNoStaleOffset(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		disk, old := l.newDisk(), l.Nodes[2]
		l.need(disk != nil)
		old.Settings["log.dirs"] = disk.dataDir
		l.start()
		p := l.newPartition(old)
		l.NewTopic(t, nil, slices.Repeat([][]int32{{3, 1, 2}}, 300)...) // so that the resignation needs a new block of the log
		free := disk.fill()
		l.await("the disk refuses a write", func() bool { return p.produce(old, -1, strings.Repeat("v", 200_000)) != nil })
		p.write(p.awaitSuccessor(old), "second")
		p.askAsLeader(p.connect(old))()
		free()
		old.AwaitPartition(t, p.topic, 0, brokertest.InSync)
	})
}

func TestN60LeaderWithAFailedDiskHandsOver(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		good, bad, old := l.newDisk(), l.newDisk(), l.Nodes[2]
		l.need(good != nil && bad != nil)
		old.Settings["log.dirs"] = good.dataDir + "," + bad.dataDir
		l.start()
		on := map[bool]labPartition{}
		l.await("each disk has a partition", func() bool {
			p := l.newPartition(old)
			on[len(l.segmentFiles(bad.dataDir, p.topic)) > 0] = p
			return len(on) == 2
		})
		hit, spared := on[true], on[false]
		bad.fail()
		if hit.produce(old, -1, "refused") == nil {
			t.Fatal("a write to the failed disk was acknowledged")
		}
		hit.write(hit.awaitSuccessor(old), "second")
		l.check(spared.produce(old, -1, "second"))
		old.Kill(t)
		bad.remount()
		old.Restart(t)
		hit.awaitEverywhere("first second")
		spared.awaitEverywhere("first second")
	})
}

// The Raft log is lost with the only disk, so the node cannot report the failure through the cluster state.
func TestN60LeaderWhoseOnlyDiskFailsHandsOver(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		disk, old := l.newDisk(), l.Nodes[0]
		l.need(disk != nil)
		old.Settings["log.dirs"] = disk.dataDir
		l.start()
		p := l.newPartition(old)
		disk.fail()
		brokertest.Dial(t, old.Addr).Send(p.produceRequest(-1, "refused"), 9)
		p.write(p.awaitSuccessor(old), "second")
		old.Kill(t)
		disk.remount()
		old.Restart(t)
		p.awaitEverywhere("first second")
	})
}
