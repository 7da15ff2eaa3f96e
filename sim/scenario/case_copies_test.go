//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// fourSegments starts the nodes, and returns a partition on the given ones that has each of fourWords in an old segment of its own.
func (s *simulation) fourSegments(replicas ...*bt.Node) rottenPartition {
	s.Set("millrace.cache.bytes", "0")
	s.Set(scrubPeriod, "0")
	s.StartAll()
	var ids []int32
	for _, n := range replicas {
		ids = append(ids, n.ID)
	}
	configs := map[string]string{"segment.ms": "100", "min.insync.replicas": "1"}
	p := rottenPartition{lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, configs, ids)}, s}
	for word := range strings.FieldsSeq(fourWords) {
		time.Sleep(200 * time.Millisecond)
		p.Write(replicas[0], word)
	}
	time.Sleep(time.Minute + time.Second) // A checkpoint makes the records old.
	return p
}

func (p rottenPartition) segment(n *bt.Node, i int) string {
	return slices.Sorted(slices.Values(segmentsOfTopic(n, p.Topic.ID)))[i]
}

// movedLogs counts the logs of the partition that a node keeps after a move.
func (p rottenPartition) movedLogs(n *bt.Node) (count int) {
	for _, dir := range dirsOf(n) {
		names, _ := n.Disk().List(dir)
		for _, name := range names {
			if strings.HasPrefix(name, model.ShardID{Topic: p.Topic.ID}.String()) && strings.HasSuffix(name, ".moved") {
				count++
			}
		}
	}
	return count
}

// moveTo reassigns the partition, and waits until that is complete.
func (p rottenPartition) moveTo(replicas ...*bt.Node) {
	var ids []int32
	for _, n := range replicas {
		ids = append(ids, n.ID)
	}
	req := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 10_000, AllowReplicationFactorChange: true,
		Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: p.Topic.Name,
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: ids}}}}}
	p.s.Await("the reassignment is accepted", func() bool {
		return lab.Reassigned(replicas[0].Request(p.T, req, 1).(*kmsg.AlterPartitionAssignmentsResponse))
	})
	p.s.Await("the reassignment ends", func() bool {
		time.Sleep(time.Second)
		return slices.Equal(replicas[0].AwaitPartition(p.T, p.Topic, 0, nil).Replicas, ids)
	})
}

func (p rottenPartition) awaitValues(want string, nodes ...*bt.Node) {
	p.T.Helper()
	for _, n := range nodes {
		p.Await(fmt.Sprintf("node %d serves %q", n.ID, want), func() bool { time.Sleep(time.Second); return p.Values(n) == want })
	}
}

func TestV101ReplicaThatWasReplacedWhileItWasDownSuppliesTheOnlyCopy(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		leader, intact, added := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		p := s.fourSegments(leader, intact)
		intact.Stop(s.T)
		p.flip(leader, 1, bt.Pick[int64](inHeader, inRecords))
		p.moveTo(leader, added)
		p.Write(leader, "fifth")
		time.Sleep(time.Minute)
		p.awaitCode(added, 1, bt.ErrKafkaStorage)
		_, err := s.command("cluster", "remove", fmt.Sprint(intact.ID), "--broker", leader.Addr)
		bt.Want(s.T, fmt.Sprint("the removal is refused: ", err), strings.Contains(fmt.Sprint(err), "--lose-damaged-records"), true)

		intact.Restart(s.T)
		p.awaitValues(fourWords+" fifth", leader, added)
		s.Await("the moved log is removed", func() bool { return p.movedLogs(intact) == 0 })
	})
}

const twoEpochs = fourWords + " fifth sixth seventh eighth"

// writeSecondEpoch restarts the leader of fourSegments, and adds the other words of twoEpochs.
func (p rottenPartition) writeSecondEpoch(leader *bt.Node) {
	p.SetConfig(compressAfter, "-1") // An early roll would date the last segment too close to the damaged one.
	leader.Stop(p.T)
	leader.Restart(p.T)
	leader.AwaitPartition(p.T, p.Topic, 0, bt.InSync)
	for _, word := range []string{"fifth", "sixth", "seventh"} {
		time.Sleep(200 * time.Millisecond) // Each word gets a segment of its own.
		p.Write(p.CurrentLeader(), word)
	}
	time.Sleep(11 * time.Minute) // A rebuild takes damage in recent segments for a torn write, and cuts the log there.
	p.Write(p.CurrentLeader(), "eighth")
}

// rebuildAcrossSecondEpoch damages the header of "fifth", and has the index store rebuilt. That cannot tell that an epoch begins there.
func (p rottenPartition) rebuildAcrossSecondEpoch(n *bt.Node) {
	n.Stop(p.T)
	p.s.corruptByte(n, p.segment(n, 4), ondisk.SegmentHeaderSize+inHeader, 1)
	p.s.Check(n.Disk().Evict(p.segment(n, 4)))
	p.s.loseIndexStore(n)
	p.s.StartAll()
}

func TestV101MovedLogSuppliesTheFirstAppendOfAnEpochAfterARebuild(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		damaged, intact := s.Nodes[0], s.Nodes[1]
		p := s.fourSegments(damaged, intact)
		p.writeSecondEpoch(damaged)
		intact.Stop(s.T)
		p.moveTo(damaged)

		p.rebuildAcrossSecondEpoch(damaged)
		p.awaitValues(twoEpochs, damaged)
	})
}

func TestV101ObjectStoreSuppliesTheFirstAppendOfAnEpochAfterARebuild(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.addBucket()
		damaged := s.Nodes[0]
		p := s.fourSegments(damaged)
		p.SetConfig("remote.storage.enable", "true")
		p.writeSecondEpoch(damaged)

		p.rebuildAcrossSecondEpoch(damaged)
		s.Await("each append is intact again", func() bool {
			return len(appendsOf(damaged, model.ShardID{Topic: p.Topic.ID})) == len(strings.Fields(twoEpochs))
		})
		p.awaitValues(twoEpochs, damaged)
	})
}

func TestV101OnlyReplicaIsMovedWhileItsReadsFail(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		old, added := s.Nodes[1], s.Nodes[0]
		p := s.fourSegments(old)
		path := p.segment(old, 1)
		s.Check(old.Disk().Evict(path))
		old.Disk().Inject(disktest.Fault{Kind: disktest.KindRead, Path: path[strings.LastIndexByte(path, '/'):], Times: -1})
		p.moveTo(added)
		s.awaitStatus(false, "offsets 1 to 1", ".moved is kept")
		old.Disk().ClearFaults()
		p.awaitValues(fourWords, added)
		s.Await("the moved log is removed", func() bool { return p.movedLogs(old) == 0 })
	})
}

func TestV101FewerReplicasKeepTheIntactCopy(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		leader, intact := s.Nodes[0], s.Nodes[1]
		p := s.fourSegments(leader, intact)
		p.flip(leader, 2, bt.Pick[int64](inHeader, inRecords))
		p.moveTo(leader)
		s.Await("the moved log is removed", func() bool { time.Sleep(time.Second); return p.movedLogs(intact) == 0 })
		p.awaitValues(fourWords, leader)
	})
}

func TestV102WrongOwnerOnEveryReplicaIsNamedAndHeals(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.fourSegments(s.Nodes...)
		for _, n := range s.Nodes {
			n.Stop(s.T)
			n.Disk().Inject(disktest.Fault{Kind: disktest.KindOpen, Path: p.segment(n, 1), Times: -1, Err: syscall.EACCES})
		}
		s.StartAll()
		for _, n := range s.Nodes {
			p.awaitCode(n, 1, bt.ErrKafkaStorage)
		}
		time.Sleep(time.Minute)
		s.awaitStatus(false, "`chown ", p.segment(s.Nodes[0], 1)+"`")
		for _, n := range s.Nodes {
			bt.Want(s.T, "lost ranges", s.sumOf(n, "damage_ranges", `"lost"`), 0)
			n.Disk().ClearFaults()
		}
		p.awaitWhole(fourWords)
	})
}

func TestV104EachReplicaLacksAnotherSegmentAtItsStart(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p, first := s.fourSegments(s.Nodes...), bt.Pick(0, 1)
		for i, n := range s.Nodes {
			n.Stop(s.T)
			// The last replica in sync keeps its newest segment, or the partition would wait for an operator.
			s.Check(n.Disk().Remove(p.segment(n, first+2-i)))
		}
		s.StartAll()
		p.awaitWhole(fourWords)
		s.awaitStatus(true)
	})
}

func TestV109DrainPassesABadSector(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		n := s.Nodes[0]
		n.Settings["log.dirs"] = n.DataDir + "," + n.DataDir + "2"
		p := s.fourSegments(s.Nodes...)
		path := p.segment(n, 1)
		dir := path[:strings.Index(path, "/"+model.ShardID{Topic: p.Topic.ID}.String())]
		s.Check(n.Disk().BreakSector(path, 0))
		_, err := s.command("cluster", "drain", fmt.Sprint(n.ID), dir, "--execute", "--broker", n.Addr)
		s.Check(err)
		bt.Want(s.T, "moved logs", p.movedLogs(n), 0)
		p.awaitWhole(fourWords)
	})
}

func TestV113LostSegmentGetsCorruptMessage(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		n := s.Nodes[0]
		p := s.fourSegments(n)
		n.Stop(s.T)
		s.Check(n.Disk().Remove(p.segment(n, 1)))
		n.Restart(s.T)
		p.awaitCode(n, 1, bt.ErrCorruptMessage)
	})
}

func TestV114StartKeepsTheBackupOfASegmentThatCompactionHasReplaced(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(cleanerBackoff, "500")
		p, n := s.fourSegments(s.Nodes[:2]...), s.Nodes[0]
		path := p.segment(n, 1)
		backup := slices.Clone(n.Disk().OnDevice(path))
		for _, replica := range s.Nodes[:2] {
			p.flip(replica, 1, inRecords)
		}
		p.SetConfig("cleanup.policy", "compact")
		s.Await("the segment is replaced", func() bool { time.Sleep(time.Second); return n.Disk().OnDevice(path) == nil })
		s.awaitStatus(true, "produce them again from a backup")
		n.Stop(s.T)
		file, err := n.Disk().Create(path)
		s.Check(err)
		n.Disk().Write([]diskio.WriteOp{{File: file, Bufs: [][]byte{backup}}})
		s.Check(file.Close())
		n.Restart(s.T)
		s.wantLogged(n, "segment file is not used, since compaction or a repair has replaced it")
		size, _ := n.Disk().Size(path)
		bt.Want(s.T, "the size of the backup", size, int64(len(backup)))
	})
}

func TestV115StaleReplicaIsNotElectedPastALogThatCannotBeOpened(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		leader, stale := s.Nodes[0], s.Nodes[1]
		p := s.fourSegments(leader, stale)
		stale.Stop(s.T)
		p.Write(leader, "fifth")
		leader.Stop(s.T)
		path := p.segment(leader, 4)
		s.Check(leader.Disk().Rename(path, "/elsewhere"))
		s.StartAll()
		time.Sleep(time.Minute)
		bt.Want(s.T, "the leader", stale.AwaitPartition(s.T, p.Topic, 0, func(bt.Partition) bool { return true }).Leader, -1)
		leader.Stop(s.T)
		s.Check(leader.Disk().Rename("/elsewhere", path))
		leader.Restart(s.T)
		p.awaitValues(fourWords+" fifth", leader, stale)
	})
}
