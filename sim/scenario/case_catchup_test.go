//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/internal/hotpath"
	bt "millrace/test/brokertest"
)

// A seed asks only that a replica catches up in the end, and not at what rate.

const backlogRecordBytes = 50_000

// newBacklog kills the last node, and writes so many bytes to a new topic that has a partition at each of the leaders. The node
// also follows both other nodes in a topic without a backlog.
func (s *simulation) newBacklog(bytes int, configs map[string]string, leaders ...*bt.Node) (away *bt.Node, topic bt.Topic) {
	away = s.Nodes[2]
	s.newSpreadTopic(2, nil)
	var replicas [][]int32
	for _, n := range leaders {
		replicas = append(replicas, []int32{n.ID, away.ID})
	}
	topic = s.NewTopic(s.T, configs, replicas...)
	s.kill(away)
	s.Await("the follower is out of sync", func() bool { return s.inSyncAt(away, topic.Name) == 0 })
	for p, n := range leaders {
		conn := bt.Dial(s.T, n.Addr)
		for range bytes / len(leaders) / backlogRecordBytes {
			conn.MustProduce(topic, int32(p), bt.BatchOf(strings.Repeat("v", backlogRecordBytes)))
		}
	}
	return away, topic
}

func TestFollowerThrottleSetsTheRateFromOneLeader(t *testing.T) {
	catchUpThrottled(t, "follower", 1, 1)
}
func TestFollowerThrottleIsSharedByItsLeaders(t *testing.T) { catchUpThrottled(t, "follower", 2, 1) }
func TestEachLeaderHasAThrottleOfItsOwn(t *testing.T)       { catchUpThrottled(t, "leader", 2, 2) }

// catchUpThrottled expects a backlog at so many leaders to be copied at a multiple of the rate that is set for one side.
func catchUpThrottled(t *testing.T, side string, leaders, multiple int) {
	const rate, seconds = 200_000, 20
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(side+".replication.throttled.rate", fmt.Sprint(rate))
		s.StartAll()
		configs := map[string]string{side + ".replication.throttled.replicas": "*", "min.insync.replicas": "1"}
		away, topic := s.newBacklog(multiple*rate*seconds, configs, s.Nodes[:leaders]...)
		away.Spawn(s.T)
		began := time.Now()
		s.Await("the follower is in sync", func() bool { return s.inSyncAt(away, topic.Name) == leaders })
		if took := time.Since(began).Seconds(); took < 0.85*seconds || took > 1.25*seconds {
			s.T.Errorf("the follower was in sync after %.1f s, and the throttle explains %d", took, seconds)
		}
	})
}

func TestReplicaThatCatchesUpDoesNotOutrunItsDisk(t *testing.T) {
	const backlog, piece, pieceTime = 32 << 20, 256 << 10, 25 * time.Millisecond
	simulate(t, nodes(3), func(s *simulation) {
		slow := s.Nodes[2]
		slow.Thresholds, slow.FixedStores = hotpath.Defaults(), true
		slow.Thresholds.DiskPieceMin, slow.Thresholds.DiskPieceMax = piece, piece
		s.StartAll()
		_, topic := s.newBacklog(backlog, map[string]string{"min.insync.replicas": "1"}, s.Nodes[0])
		v, dirtyMax := &volume{s: s, node: slow, bytesPerSecond: piece * int64(time.Second/pieceTime)}, int64(0)
		slow.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindWriteBack {
				v.transfer(piece, &v.written)
			} else if k == disktest.KindWrite && strings.HasSuffix(path, ".msg") {
				size, _ := slow.Disk().Size(path)
				dirtyMax = max(dirtyMax, size-v.written)
			}
		}
		slow.Spawn(s.T)
		s.Await("the follower is in sync", func() bool { return s.inSyncAt(slow, topic.Name) == 1 })
		s.T.Logf("at most %d bytes were dirty", dirtyMax)
		if dirtyMax > backlog/4 {
			s.T.Fail()
		}
	})
}
