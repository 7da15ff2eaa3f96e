package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

func TestN59ClockJumpMovesNoLeaderAndExpiresNothing(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		l.need(l.addClocks())
		l.set("log.retention.check.interval.ms", "50")
		l.set("broker.session.timeout.ms", "60000") // so that only the jump, not a busy host, could end a session
		l.forBothRoles(func(n *brokertest.Node) {
			led := l.newPartition(n, "message.timestamp.type", "LogAppendTime")
			followed := l.newPartition(l.Others(n)[0], "retention.ms", "1800000")
			for _, jump := range []time.Duration{time.Hour, -time.Hour, 0} {
				l.setClock(n, jump)
				p := n.Request(t, led.produceRequest(-1, "x"), 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
				ahead := time.Until(time.UnixMilli(p.LogAppendTime)).Round(time.Hour)
				if p.ErrorCode != 0 || jump > 0 && ahead != jump {
					t.Fatalf("after a jump of %v: error %d, the node's clock is %v ahead", jump, p.ErrorCode, ahead)
				}
				time.Sleep(700 * time.Millisecond) // a heartbeat and many retention checks
			}
			led.awaitEverywhere("first x x x")
			followed.awaitEverywhere("first")
			for _, p := range []labPartition{led, followed} {
				if state := n.AwaitPartition(t, p.topic, 0, nil); state.LeaderEpoch != 0 {
					t.Errorf("leadership moved: %+v", state)
				}
			}
		})
	})
}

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
