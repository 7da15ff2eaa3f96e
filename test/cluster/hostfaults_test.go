package cluster

import (
	"slices"
	"strings"
	"testing"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN60FollowerWithAFullDiskLeavesTheISR(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, leader, follower := l.NewDisk(), l.Nodes[0], l.Nodes[2]
		l.Need(disk != nil)
		follower.Settings["log.dirs"] = disk.DataDir
		l.Set("replica.lag.time.max.ms", "3600000") // it must leave because of the disk, not for lag
		l.StartAll()
		p := l.NewPartition(leader)
		free := disk.Fill()
		leader.AwaitPartition(t, p.Topic, 0, func(state brokertest.Partition) bool {
			l.Check(p.Produce(leader, -1, strings.Repeat("v", 200_000)))
			return !slices.Contains(state.ISR, follower.ID)
		})
		free()
		leader.AwaitPartition(t, p.Topic, 0, brokertest.InSync)
	})
}

// The full disk also stops the node's Raft log, so it does not learn that its resignation took effect.
func TestN60LeaderWithAFullDiskReportsNoStaleOffset(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, old := l.NewDisk(), l.Nodes[2]
		l.Need(disk != nil)
		old.Settings["log.dirs"] = disk.DataDir
		l.StartAll()
		p := l.NewPartition(old)
		l.NewTopic(t, nil, slices.Repeat([][]int32{{3, 1, 2}}, 300)...) // so that the resignation needs a new block of the log
		free := disk.Fill()
		l.Await("the disk refuses a write", func() bool { return p.Produce(old, -1, strings.Repeat("v", 200_000)) != nil })
		p.Write(p.AwaitSuccessor(old), "second")
		askAsLeader(p, connect(p, old))()
		free()
		old.AwaitPartition(t, p.Topic, 0, brokertest.InSync)
	})
}

func TestN60LeaderWithAFailedDiskHandsOver(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		good, bad, old := l.NewDisk(), l.NewDisk(), l.Nodes[2]
		l.Need(good != nil && bad != nil)
		old.Settings["log.dirs"] = good.DataDir + "," + bad.DataDir
		l.StartAll()
		on := map[bool]lab.Partition{}
		l.Await("each disk has a partition", func() bool {
			p := l.NewPartition(old)
			on[len(segmentFiles(l, bad.DataDir, p.Topic)) > 0] = p
			return len(on) == 2
		})
		hit, spared := on[true], on[false]
		bad.Fail()
		if hit.Produce(old, -1, "refused") == nil {
			t.Fatal("a write to the failed disk was acknowledged")
		}
		hit.Write(hit.AwaitSuccessor(old), "second")
		l.Check(spared.Produce(old, -1, "second"))
		old.Kill(t)
		bad.Remount()
		old.Restart(t)
		hit.AwaitEverywhere("first second")
		spared.AwaitEverywhere("first second")
	})
}

// The Raft log is lost with the only disk, so the node cannot report the failure through the cluster state.
func TestN60LeaderWhoseOnlyDiskFailsHandsOver(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, old := l.NewDisk(), l.Nodes[0]
		l.Need(disk != nil)
		old.Settings["log.dirs"] = disk.DataDir
		l.StartAll()
		p := l.NewPartition(old)
		disk.Fail()
		brokertest.Dial(t, old.Addr).Send(p.ProduceRequest(-1, "refused"), 9)
		p.Write(p.AwaitSuccessor(old), "second")
		old.Kill(t)
		disk.Remount()
		old.Restart(t)
		p.AwaitEverywhere("first second")
	})
}
