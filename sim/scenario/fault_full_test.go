//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const (
	floorBytes   = 16 << 20 // the default of millrace.disk.free.bytes.min
	fillerBytes  = 100_000
	resumeWithin = 10 * time.Second
)

// leaveRoom shrinks the disks of some nodes, so that each takes about the given bytes of records. It returns once they have
// noticed, since a broker with a terabyte free looks only rarely.
func leaveRoom(bytes int64, nodes ...*bt.Node) {
	for _, n := range nodes {
		n.Disk().SetCapacity(n.Disk().Used() + floorBytes + bytes)
	}
	time.Sleep(6 * time.Second)
}

// keepPlain is for a script whose disks must stay as full as it has made them. A broker that is short of space compresses at once.
func (s *simulation) keepPlain() { s.Set(compressAfter, "-1") }

// fillFaults returns the fault, unless the workload's publishers would not send a refused message again.
func (s *simulation) fillFaults(f fault) []fault {
	if s.run.Workload == "mqtt" {
		return nil
	}
	return []fault{f}
}

// fillOneDisk fills a node's disk through a topic, and then deletes that topic's records. Other faults may stop it at any step.
func (s *simulation) fillOneDisk(n *bt.Node) (end func()) {
	others := s.Others(n)
	replicas := []int32{n.ID, others[0].ID, others[1].ID}
	first := bt.Pick(0, 1)
	replicas[0], replicas[first] = replicas[first], replicas[0]
	topic, ok := s.scratchTopic(bt.FreshName("filler"), replicas...)
	leaveRoom(1<<20, n)
	for i := 0; ok && i < 20; i++ {
		records := bt.BatchOf(string(make([]byte, fillerBytes))).Encode()
		ok = s.ask(s.Node(replicas[0]), bt.ProduceRequest(13, 1, topic, bt.Part{Records: records})) != nil
	}
	return func() {
		for _, id := range replicas {
			s.ask(s.Node(id), lab.DeleteCommittedRequest(topic))
		}
		time.Sleep(2 * time.Second)
		n.Disk().SetCapacity(0)
	}
}

// fillAllDisks fills three disks through a topic, or nearly. Deleting its records must bring writes back, with no more space than before.
func (s *simulation) fillAllDisks(*bt.Node) (end func()) {
	p := s.NewPartition(s.Nodes[0])
	full := append(s.Others(s.Nodes[0])[:2], s.Nodes[0])
	const room = 6 << 20
	leaveRoom(room, full...)
	p.FillWithRecords(fillerBytes, s.Nodes[0])
	return func() {
		p.DeleteCommitted()
		// A leader whose other topics have shrunk meanwhile can hold more uncommitted records than fit on its followers. V16 covers that.
		if left := s.bytesAtFullest(p.Topic, full); left < room/2 {
			s.resumes(p)
		} else {
			bt.Note("%d bytes are not committed", left)
		}
		for _, n := range full {
			n.Disk().SetCapacity(0)
		}
	}
}

// bytesAtFullest estimates what the longest replica of a filled topic holds above the highest log start.
func (s *simulation) bytesAtFullest(topic bt.Topic, nodes []*bt.Node) int64 {
	var start, end float64
	for _, n := range nodes {
		start = max(start, s.sumOf(n, "partition_log_start_offset", topic.Name))
		end = max(end, float64(lab.WireClient{T: s.T, Node: n, Topic: topic}.LogEnd()))
	}
	return int64(end-start) * fillerBytes
}

// resumes checks that a write with acks=all succeeds soon.
func (s *simulation) resumes(p lab.Partition) {
	s.T.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := p.Offer(-1, 1)
		if time.Since(began) > resumeWithin {
			s.T.Fatalf("writes have not resumed within %v: %v", resumeWithin, err)
		}
		if err == nil {
			return
		}
	}
}

// startFull returns a partition that has filled the disk of its leader, and nearly those of its followers. Segments, the
// delay of their removal and the interval of retention have their defaults.
func (s *simulation) startFull(configs ...string) lab.Partition {
	s.runFor(15 * time.Minute)
	s.StartAll()
	p := s.NewPartition(s.Nodes[0], configs...)
	leaveRoom(4<<20, s.Nodes...)
	p.FillWithRecords(fillerBytes, s.Nodes[0])
	return p
}

// lowerRetention returns once the leader's next check has applied the new retention.
func (s *simulation) lowerRetention(p lab.Partition) {
	p.SetConfig("retention.ms", "1000")
	leader := bt.Dial(s.T, p.CurrentLeader().Addr)
	for began := time.Now(); leader.LogStart(p.Topic, 0) == 0; time.Sleep(250 * time.Millisecond) {
		if time.Since(began) > 5*time.Minute+resumeWithin {
			s.T.Fatal("retention has deleted nothing")
		}
	}
}

func (s *simulation) useBucket() {
	s.bucket = objstoretest.NewS3(s.T)
	for name, value := range s.bucket.SettingsMap() {
		s.Set(name, value)
	}
}

func TestV02WritesResumeWithinTenSecondsOfRetention(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.startFull()
		s.lowerRetention(p)
		s.resumes(p)
		p.AwaitISR(3)
	})
}

func TestV03WritesResumeAfterDeleteRecordsAndARestartOfAll(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.startFull()
		time.Sleep(time.Second) // far less than the interval of checkpoints, which save the high watermark
		for _, n := range s.Nodes {
			n.End()
		}
		s.StartAll()
		p.DeleteCommitted()
		s.resumes(p)
		p.AwaitISR(3)
		bt.Require(s.T, "whether MillraceSpaceLow fires on any node", slices.ContainsFunc(s.Nodes, s.SpaceLow), false)
	})
}

func TestV17DeleteRecordsCommandFreesAFullClusterWithAnUncommittedTail(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := s.Nodes[0]
		p := s.NewPartition(leader)
		leaveRoom(4<<20, s.Others(leader)...)
		p.FillWithRecords(fillerBytes, s.Others(leader)...)
		p.AwaitISR(1)
		s.Check(p.Produce(leader, 1, "uncommitted"))
		leader.Stop(s.T)
		leader.Restart(s.T)
		s.awaitStatus(false, "is full")
		s.Await("a leader has records above its high watermark", func() bool {
			return bt.Dial(s.T, leader.Addr).ListOffset(p.Topic, 0, -1).ErrorCode == kerr.OffsetNotAvailable.Code
		})
		out, err := s.command("consume", p.Topic.Name, "--broker", leader.Addr)
		if told := fmt.Sprint(out, err); !strings.Contains(told, "first\n") || !strings.Contains(told, "may be missing") {
			s.T.Fatalf("want the committed records and a note on the others, got %.100q and %v", out, err)
		}
		_, err = s.command("topic", "delete-records", p.Topic.Name, "--before", bt.Pick("end", "time:2100-01-01T00:00:00Z"),
			"--broker", leader.Addr)
		s.Check(err)
		s.resumes(p)
	})
}

func TestV140LeaderStaysWhenAllDisksAreFull(t *testing.T) {
	f := func(leaderRoom, followerRoom int64) {
		simulate(t, nodes(3), func(s *simulation) {
			s.StartAll()
			leader := s.Nodes[0]
			p := s.NewPartition(leader)
			leaveRoom(leaderRoom, leader)
			leaveRoom(followerRoom, s.Others(leader)...)
			p.FillWithRecords(fillerBytes, leader)
			for range 20 {
				time.Sleep(500 * time.Millisecond)
				bt.Require(s.T, "the leader", p.CurrentLeader(), leader)
			}

			bt.Require(s.T, "the error of a write", p.Offer(-1, 1), error(kerr.KafkaStorageError))
			bt.Require(s.T, "the error of ListOffsets", bt.Dial(s.T, leader.Addr).ListOffset(p.Topic, 0, -1).ErrorCode, 0)
			_, err := s.command("consume", p.Topic.Name, "--broker", leader.Addr)
			s.Check(err)

			// Leadership moves as soon as that helps.
			if followerRoom > leaderRoom {
				for _, n := range s.Others(leader) {
					n.Disk().SetCapacity(0)
				}
				p.Write(p.AwaitSuccessor(leader), "taken")
			}
		})
	}
	f(3<<20, 6<<20)
	f(6<<20, 3<<20)
}

func TestV04SmallerNodeStaysOutWhileFullAndThenReturns(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader, small := s.Nodes[0], s.Nodes[2]
		p := s.NewPartition(leader)
		leaveRoom(2<<20, small)
		p.FillWithRecords(fillerBytes, small)
		p.AwaitISR(2)
		small.Kill(s.T)
		small.Restart(s.T)
		time.Sleep(resumeWithin)
		epoch := func() int32 { return leader.AwaitPartition(s.T, p.Topic, 0, nil).LeaderEpoch }
		before := epoch()
		time.Sleep(time.Minute)
		bt.Require(s.T, "the new leader epochs while the node is full", epoch()-before, 0)

		began := time.Now()
		p.DeleteCommitted()
		p.AwaitISR(3)
		bt.Require(s.T, "whether the node is back in the ISR soon", time.Since(began) < resumeWithin, true)
	})
}

func TestV05TieredTopicIsFreedWhileTheStoreIsDown(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.useBucket()
		s.StartAll()
		s.bucket.SetFault(objstoretest.Down())
		p := s.startFull("remote.storage.enable", "true")
		s.lowerRetention(p)
		s.resumes(p)
	})
}

func TestV06FullDisksKeepWhatIsNotUploadedAndAreFreedByUploads(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.useBucket()
		s.StartAll()
		s.bucket.SetFault(objstoretest.Down())
		p := s.startFull("remote.storage.enable", "true")
		time.Sleep(time.Minute)
		bt.Require(s.T, "the local start", localStart(p), 0)
		s.bucket.SetFault()
		for _, n := range s.Nodes { // Each learns by itself that the store is back, up to ten seconds later.
			s.Await("records are evicted", func() bool { return n.Metric(s.T, "millrace_tier_evicted_bytes_total") > 0 })
		}
		s.resumes(p)
		p.AwaitISR(3)
		s.readsAll(p)
	})
}

func localStart(p lab.Partition) int64 {
	leader := p.CurrentLeader()
	if leader == nil {
		return -1
	}
	return bt.Dial(p.T, leader.Addr).ListOffsetV(11, p.Topic, 0, checker.EarliestLocal).Offset
}

// readsAll checks that the leader serves every offset from 0 on.
func (s *simulation) readsAll(p lab.Partition) {
	conn := bt.Dial(s.T, p.CurrentLeader().Addr)
	end, next, count := conn.LogEnd(p.Topic, 0), int64(0), 0
	s.Await("all records are read", func() bool {
		var records []bt.Record
		records, next, _ = bt.Delivered(conn.Fetch(p.Topic, 0, next), next)
		count += len(records)
		return next >= end
	})
	bt.Require(s.T, "the records that are missing", next-int64(count), 0)
}

func TestV07UploadedSegmentsMakeRoomOldestFirst(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.keepPlain()
		s.useBucket()
		s.Set("millrace.tier.upload.interval.ms", "1000")
		s.StartAll()
		n := s.Nodes[0]
		write := func(configs ...string) lab.Partition {
			p := s.NewPartition(n, append(configs, "segment.bytes", "1048576")...)
			for range 30 {
				s.Check(p.Offer(-1, fillerBytes))
			}
			time.Sleep(5 * time.Second)
			return p
		}
		plain := write()
		compacted := s.NewPartition(n, "remote.storage.enable", "true")
		compacted.SetConfig("cleanup.policy", "compact")
		older, newer := write("remote.storage.enable", "true"), write("remote.storage.enable", "true")
		type localStarts struct{ plain, compacted, older, newer int64 }
		starts := func() localStarts {
			return localStarts{localStart(plain), localStart(compacted), localStart(older), localStart(newer)}
		}
		bt.Require(s.T, "the local starts with ample space", starts(), localStarts{})

		leaveRoom(floorBytes-1500_000, n)
		time.Sleep(resumeWithin)
		bt.Require(s.T, "the local starts once two segments must go", starts(), localStarts{older: 21})
		leaveRoom(1<<20, n)
		time.Sleep(resumeWithin)
		bt.Require(s.T, "the local starts once all must go that can", starts(), localStarts{older: 31, newer: 31})
		s.readsAll(older)
		s.readsAll(newer)
	})
}

func TestV08SmallerFollowerOfATieredTopicNeverFills(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.useBucket()
		s.Set("millrace.tier.upload.interval.ms", "1000")
		s.StartAll()
		leader, small := s.Nodes[0], s.Nodes[1]
		p := s.NewPartition(leader, "remote.storage.enable", "true")
		leaveRoom(3<<20, small)
		for range 80 {
			s.Check(p.Offer(-1, fillerBytes))
			bt.Require(s.T, "whether MillraceSpaceLow fires", s.SpaceLow(small), false)
			time.Sleep(250 * time.Millisecond)
		}
		bt.Require(s.T, "the leader's local start", localStart(p), 0)
		leader.Stop(s.T)
		p.AwaitSuccessor(leader)
		s.Nodes[0], s.Nodes[1] = small, leader
		bt.Require(s.T, "whether the small node leads", p.CurrentLeader() == small, true)
		bt.Require(s.T, "whether its log is evicted", localStart(p) > 0, true)
		s.readsAll(p)
	})
}

func TestV09FloorOfFreeSpaceIsASetting(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.Set("millrace.disk.free.bytes.min", "104857600")
		s.StartAlone()
		n := s.Nodes[0]
		p := lab.Partition{Lab: s.Lab, Topic: n.NewTopic(s.T, 1, nil)}
		n.Disk().SetCapacity(n.Disk().Used() + 103<<20)
		time.Sleep(resumeWithin)
		p.FillWithRecords(fillerBytes, n)
		free, err := n.Disk().Free(n.DataDir)
		s.Check(err)
		bt.Require(s.T, "whether writes stop within 2 MiB of the floor", free > 98<<20 && free < 100<<20, true)
	})
}

func TestV15ManyPartitionsOnFullDisksAreFreed(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.keepPlain()
		const partitions = 90
		s.Set("log.retention.check.interval.ms", "1000")
		s.StartAll()
		topic := s.NewTopic(s.T, lab.WithMinISR(2), slices.Repeat([][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, partitions/3)...)
		accepted := func(bytes int) (count int) {
			for _, state := range s.Nodes[0].Metadata(s.T, topic.Name).Topics[0].Partitions {
				batch := bt.NewBatch(bt.Values(time.Now().UnixMilli(), string(make([]byte, bytes)))...)
				req := bt.ProduceRequest(9, -1, topic, bt.Part{Partition: state.Partition, Records: batch.Encode()})
				req.TimeoutMillis = 1000
				if n := s.Node(state.Leader); n != nil && (lab.Partition{}).ErrorOf(n.Request(s.T, req, 9)) == nil {
					count++
				}
			}
			return count
		}
		leaveRoom(6<<20, s.Nodes...)
		s.Await("no partition takes records", func() bool { return accepted(20_000) == 0 })
		time.Sleep(resumeWithin)
		bt.Require(s.T, "the partitions that take records", accepted(1), 0)
		lab.Partition{Lab: s.Lab, Topic: topic}.SetConfig("retention.ms", "5000")
		time.Sleep(resumeWithin)
		bt.Require(s.T, "the partitions that take records after retention", accepted(1), 90)
	})
}

func TestV16LowerMinISRFreesDisksFullOfUncommittedRecords(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := s.Nodes[0]
		p := s.NewPartition(leader, "min.insync.replicas", "3")
		leaveRoom(4<<20, s.Nodes...)
		s.Nodes[2].Stop(s.T)
		p.AwaitISR(2)
		p.FillWithRecords(fillerBytes, leader)
		p.SetConfig("min.insync.replicas", "1")
		time.Sleep(time.Second)
		p.DeleteCommitted()
		p.SetConfig("min.insync.replicas", "2")
		s.resumes(p)
	})
}

func TestV140FullDiskFailsTheCheckAndHoldsUpNoRestart(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		p := lab.Partition{Lab: s.Lab, Topic: n.NewTopic(s.T, 1, nil)}
		leaveRoom(4<<20, n)
		p.FillWithRecords(fillerBytes, n)
		f := func(flags string, passes bool, want string) {
			s.T.Helper()
			out, err := s.command(strings.Fields("cluster status --broker " + n.Addr + " " + flags)...)
			if (err == nil) != passes || !strings.Contains(out, want) {
				s.T.Errorf("%s should pass: %t, and say %q; got %v:\n%s", flags, passes, want, err, out)
			}
		}
		f("--check --json", false, `"healthy": false`)
		f("--wait 5s", true, "is full")
		f("--check --wait 5s", false, "is full")

		n.Disk().SetCapacity(0)
		f("--check --wait 1m --json", true, `"healthy": true`)
	})
}
