//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/offline"
	"millrace/engine/model"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const (
	inHeader  = 20
	inRecords = model.HeaderSize + model.BlockHeaderSize + 9
	fourWords = "first second third fourth"
)

// rottenPartition is a partition of four records that no cache holds.
type rottenPartition struct {
	lab.Partition
	s *simulation
}

func (s *simulation) newRottenPartition(configs ...string) rottenPartition {
	s.Set("millrace.cache.bytes", "0")
	s.StartAll()
	p := rottenPartition{s.NewPartition(s.Nodes[0], configs...), s}
	for _, word := range strings.Fields(fourWords)[1:] {
		p.Write(s.Nodes[0], word)
	}
	p.AwaitEverywhere(fourWords)
	time.Sleep(time.Minute + time.Second) // A checkpoint makes the records old.
	return p
}

func (p rottenPartition) flip(n *bt.Node, offset, where int64) {
	all := appendsOf(n, model.ShardID{Topic: p.Topic.ID})
	a := all[slices.IndexFunc(all, func(a storedAppend) bool { return a.End > offset })]
	p.s.flipBitAt(n, a.path, min(a.From+where, a.To-1)) // A chunk may be shorter than one of its appends.
}

// setAside reports whether a node has a damaged log of the partition.
func (p rottenPartition) setAside(n *bt.Node) bool {
	return slices.ContainsFunc(dirsOf(n), func(dir string) bool {
		names, _ := n.Disk().List(dir)
		return slices.ContainsFunc(names, func(name string) bool {
			return strings.HasPrefix(name, model.ShardID{Topic: p.Topic.ID}.String()) && strings.HasSuffix(name, ".damaged")
		})
	})
}

func (p rottenPartition) fetch(n *bt.Node, offset int64) kmsg.FetchResponseTopicPartition {
	return lab.FetchedPart(n.Request(p.T, bt.FetchRequest(12, 0, p.Topic, bt.FetchFrom{Offset: offset}), 12))
}

func (p rottenPartition) awaitCode(n *bt.Node, offset int64, code int16) {
	p.T.Helper()
	p.Await(fmt.Sprintf("node %d answers offset %d with code %d", n.ID, offset, code), func() bool { return p.fetch(n, offset).ErrorCode == code })
}

// awaitWhole waits until every replica serves these values, and checks that nobody is told of corruption meanwhile.
func (p rottenPartition) awaitWhole(want string) {
	p.T.Helper()
	for _, n := range p.Nodes {
		n.AwaitPartition(p.T, p.Topic, 0, bt.InSync)
		p.Await(fmt.Sprintf("node %d serves %q", n.ID, want), func() bool {
			for offset := range int64(len(strings.Fields(want))) {
				bt.Want(p.T, "CORRUPT_MESSAGE", p.fetch(n, offset).ErrorCode == bt.ErrCorruptMessage, false)
			}
			return p.Values(n) == want
		})
	}
}

// sumOf adds up the series of a node's metric whose line contains a text.
func (s *simulation) sumOf(n *bt.Node, name, text string) float64 {
	return s.sumIn(n.Metrics(s.T), name, text)
}

func (s *simulation) sumIn(metrics, name, text string) (sum float64) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, "millrace_"+name) && strings.Contains(line, text) {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			s.Check(err)
			sum += value
		}
	}
	return sum
}

// awaitDamageAlert follows this rule, with a shorter range:
//
//	MillraceDamage: millrace_engine_quarantined_shards > 0 or millrace_engine_uncleanable_shards > 0 or millrace_damage_tables > 0
//		or sum without (state) (millrace_damage_ranges) > 0 or increase(millrace_kafka_corrupt_reads_total[10m]) > 0
func (s *simulation) awaitDamageAlert(n *bt.Node, fires bool) {
	s.T.Helper()
	s.Await(fmt.Sprintf("the alert of node %d fires: %v", n.ID, fires), func() bool {
		corrupt := s.increases(n, func() { time.Sleep(time.Second) }, "millrace_kafka_corrupt_reads_total")[0]
		sum := s.sumOf(n, "damage_ranges", "") + s.sumOf(n, "engine_quarantined_shards", "") + s.sumOf(n, "engine_uncleanable_shards", "")
		return corrupt+sum+s.sumOf(n, "damage_tables", "") > 0 == fires
	})
}

func (s *simulation) awaitStatus(healthy bool, texts ...string) {
	s.T.Helper()
	s.Await(fmt.Sprintf("cluster status says %q", texts), func() bool {
		time.Sleep(500 * time.Millisecond)
		out, err := s.command("cluster", "status", "--check", "--broker", s.Nodes[0].Addr)
		return (err == nil) == healthy && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
	})
}

func TestV70ReplicasStayInSyncWhileTheyAreRepaired(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.newRottenPartition()
		for i, n := range s.Nodes {
			p.flip(n, int64(i), bt.Pick[int64](inHeader, inRecords))
		}
		p.awaitWhole(fourWords)
		for _, n := range s.Nodes {
			bt.Want(s.T, "repaired", s.sumOf(n, "damage_mended_total", ""), 1)
			bt.Want(s.T, "ISR shrinks and resets", s.sumOf(n, "replication_isr_shrinks_total", "")+s.sumOf(n, "replication_resets_total", ""), 0)
		}
		bt.Want(s.T, "leader", s.Nodes[0].AwaitPartition(s.T, p.Topic, 0, bt.InSync).Leader, s.Nodes[0].ID)
	})
}

func TestV71TwoWrongBitsAndANewDiskLoseNothing(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.newRottenPartition()
		p.flip(s.Nodes[0], 1, bt.Pick[int64](inHeader, inRecords))
		p.flip(s.Nodes[1], 2, bt.Pick[int64](inHeader, inRecords))
		s.Nodes[2].Wipe(s.T)
		s.Nodes[2].Restart(s.T)
		began := time.Now()
		p.Write(s.Nodes[0], "fifth")
		p.awaitWhole(fourWords + " fifth")
		bt.Want(s.T, "within 10 s", time.Since(began) < 10*time.Second, true)
		bt.Want(s.T, "a log is set aside", slices.ContainsFunc(s.Nodes, p.setAside), false)
	})
}

func TestV72LeaderIsRepairedFromReplicasThatHaveNotCompacted(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		leader := s.Nodes[0]
		for _, n := range s.Others(leader) {
			n.Settings[cleanerBackoff] = "86400000"
		}
		s.StartAll()
		p := s.newCompactedPartition(leader, s.Nodes[1].ID, s.Nodes[2].ID)
		p.flip(leader, 1, bt.Pick[int64](inHeader, inRecords))
		p.awaitCode(leader, 0, bt.ErrKafkaStorage)
		p.awaitCode(leader, 0, 0)
		bt.Want(s.T, "first key", p.firstKey(leader), "kept")
		bt.Want(s.T, "ISR shrinks", s.sumOf(leader, "replication_isr_shrinks_total", ""), 0)
	})
}

func TestV73LostRecordsStopNeitherWritesNorNewReplicas(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.newRottenPartition()
		leader := s.Nodes[0]
		p.flip(leader, 1, bt.Pick[int64](inHeader, inRecords))
		for _, n := range s.Others(leader) {
			n.Stop(s.T)
			s.Check(n.Disk().RemoveAll(n.DataDir + "/" + model.ShardID{Topic: p.Topic.ID}.String()))
		}
		s.StartAll()
		p.Write(leader, "fifth")
		for _, n := range s.Nodes {
			n.AwaitPartition(s.T, p.Topic, 0, bt.InSync)
			p.awaitCode(n, 1, bt.ErrCorruptMessage)
			s.Await("the later records are served", func() bool { return len(p.fetch(n, 4).RecordBatches) > 0 && p.fetch(n, 2).ErrorCode == 0 })
		}
		s.awaitStatus(true, fmt.Sprintf("offsets 1 to 1 of %s:0 are damaged", p.Topic.Name), "topic delete-records")
		s.Nodes[1].Stop(s.T)
		s.Nodes[1].Restart(s.T)
		s.awaitDamageAlert(s.Nodes[1], true)

		s.Await("the records are deleted", func() bool {
			return leader.Request(s.T, bt.DeleteRecordsRequest(p.Topic, 0, 2), 1).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode == 0
		})
		for _, n := range s.Nodes {
			s.awaitDamageAlert(n, false)
		}
	})
}

func TestV74RecordsAreRepairedWhenTheirLastCopyReturns(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		s.StartAll()
		leader, away, replaced := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		p := rottenPartition{s.NewPartition(leader), s}
		p.Write(leader, "second")
		replaced.Stop(s.T)
		away.Stop(s.T)
		p.flip(leader, 0, bt.Pick[int64](inHeader, inRecords))
		s.Check(replaced.Disk().RemoveAll(replaced.DataDir + "/" + model.ShardID{Topic: p.Topic.ID}.String()))
		replaced.Restart(s.T)
		p.Write(leader, "third")
		p.awaitCode(replaced, 0, bt.ErrKafkaStorage)
		s.awaitDamageAlert(leader, true)
		s.awaitStatus(false, "start the nodes that are down")

		away.Restart(s.T)
		for _, n := range []*bt.Node{leader, replaced} {
			s.awaitDamageAlert(n, false)
			bt.Want(s.T, "values", p.Values(n), "first second third")
		}
	})
}

func TestV75DamagedRecordIsNotAcknowledged(t *testing.T) {
	damageFreshRecord(t, func(p rottenPartition, leader *bt.Node) { p.flip(leader, 5, bt.Pick[int64](inHeader, inRecords)) })
}

func TestV75DamageThatIsRepairedInPartIsNotAcknowledged(t *testing.T) {
	damageFreshRecord(t, func(p rottenPartition, leader *bt.Node) {
		p.flip(leader, 5, inHeader)
		p.flip(leader, 4, inHeader)
	})
}

// The followers lose their logs, so that only placeholders let writes go on.
func TestV75DamagedRecordIsNotAcknowledgedWhenNoOtherReplicaCanLead(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.newRottenPartition()
		leader := s.Nodes[0]
		send := func(n *bt.Node, epoch int16, sequence int32) int16 {
			req := p.ProduceRequest(-1, "")
			req.Topics[0].Partitions[0].Records = bt.NewBatch(bt.Values(bt.Now(), "fifth")...).Idempotent(7, epoch, sequence).Encode()
			return n.Request(s.T, req, 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
		}
		heal := isolate(leader, s.Others(leader)...)
		answer := make(chan int16)
		for sequence := range int32(2) {
			go func() { answer <- send(leader, 0, sequence) }()
			time.Sleep(50 * time.Millisecond) // The leader writes the batch, and cannot answer yet.
		}
		p.flip(leader, 4, inRecords)
		for _, n := range s.Others(leader) {
			n.End()
			s.Check(n.Disk().RemoveAll(n.DataDir + "/" + model.ShardID{Topic: p.Topic.ID}.String()))
		}
		heal()
		s.StartAll()
		bt.Want(s.T, "a first attempt was acknowledged", slices.Contains([]int16{<-answer, <-answer}, 0), false)
		for _, n := range s.Nodes {
			n.AwaitPartition(s.T, p.Topic, 0, bt.InSync)
			p.awaitCode(n, 4, bt.ErrCorruptMessage)
		}
		bt.Want(s.T, "the retry", send(leader, 0, 0), bt.ErrOutOfOrderSequence)
		bt.Want(s.T, "the retry of the next batch", send(leader, 0, 1), bt.ErrOutOfOrderSequence)

		leader.Stop(s.T)
		successor := p.AwaitSuccessor(leader)
		p.Write(successor, "other")
		bt.Want(s.T, "the retry at a leader that has a placeholder", send(successor, 0, 0), bt.ErrOutOfOrderSequence)
		bt.Want(s.T, "the retry in a new epoch", send(successor, 1, 0), 0)
	})
}

// damageFreshRecord has offset 5 damaged while only the leader has it, and the followers are writing offset 4.
func damageFreshRecord(t *testing.T, damage func(p rottenPartition, leader *bt.Node)) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.newRottenPartition()
		leader := s.Nodes[0]
		// The followers are busy with another record, so that they get the next one from the disk.
		var releases []func()
		for _, n := range s.Others(leader) {
			releases = append(releases, hang(n, ".msg"))
		}
		s.Check(p.Produce(leader, 1, "fifth"))
		time.Sleep(50 * time.Millisecond)
		answer := make(chan error)
		go func() { answer <- p.Produce(leader, -1, "sixth") }()
		time.Sleep(50 * time.Millisecond)
		damage(p, leader)
		for _, release := range releases {
			release()
		}
		if err := <-answer; err == nil {
			s.T.Fatal("a record that no replica has was acknowledged")
		}
		p.Write(p.AwaitSuccessor(leader), "again")
		p.awaitWhole(fourWords + " fifth again")
	})
}

func TestV76LogIsGivenUpOnlyOnceItsReplacementIsWhole(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		s.StartAll()
		leader, broken := s.Nodes[0], s.Nodes[1]
		p := rottenPartition{s.NewPartition(leader, "segment.ms", "100"), s}
		for _, word := range strings.Fields(fourWords)[1:] {
			time.Sleep(200 * time.Millisecond)
			p.Write(leader, word)
		}
		broken.Stop(s.T)
		s.Check(broken.Disk().Remove(slices.Max(segmentsOfTopic(broken, p.Topic.ID))))
		p.flip(leader, 2, inRecords)
		p.flip(s.Nodes[2], 2, inHeader)
		broken.Restart(s.T)
		p.awaitWhole(fourWords)
		bt.Want(s.T, "the log was set aside", strings.Contains(broken.Log(), "set aside until its replacement is whole"), true)
		s.Await("that copy is removed", func() bool { return !p.setAside(broken) })
		s.awaitDamageAlert(broken, false)
	})
}

func TestV76UncleanElectionLeavesTheSetAsideRecords(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.electPastDamagedLog(s.Nodes[1])()
	})
}

func TestV77ScrubberRepairsWhatNobodyReads(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(scrubPeriod, "20000")
		p := s.newRottenPartition()
		n := bt.Pick(s.Nodes...)
		p.flip(n, 2, bt.Pick[int64](inHeader, inRecords))
		s.flipBitAt(n, segmentsOfTopic(n, p.Topic.ID)[0], 50) // The segment's header.
		time.Sleep(20 * time.Second)
		s.awaitStatus(true, "all records verified within", "2 found, 2 repaired")
		n.Stop(s.T)
		s.Check(n.Disk().RemoveAll(n.DataDir + "/index"))
		bt.Want(s.T, "intact appends", len(appendsOf(n, model.ShardID{Topic: p.Topic.ID})), 4)
		n.Restart(s.T)
		bt.Want(s.T, "the header is refused", strings.Contains(n.Log(), "its header is damaged"), false)
	})
}

func TestV81ScrubberIsPacedAndResumes(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		const megabytes = 12
		s.runFor(15 * time.Minute)
		s.Set(scrubPeriod, "0")
		s.StartAll()
		n := s.Nodes[0]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, nil, []int32{n.ID})}
		for range 2 * megabytes {
			p.Write(n, strings.Repeat("x", 1<<19))
		}
		setPeriod := func(millis string) {
			_, err := s.command("config", "set", "brokers", scrubPeriod+"="+millis, "--broker", n.Addr)
			s.Check(err)
		}
		behind := func() bool { return s.sumOf(n, "scrub_age_seconds", "") > s.sumOf(n, "scrub_period_seconds", "") }
		time.Sleep(11 * time.Minute)
		bt.Want(s.T, "bytes read while it is off", s.sumOf(n, "scrub_bytes_total", ""), 0)

		setPeriod("60000")
		time.Sleep(megabytes / 2 * time.Second)
		if progress := s.sumOf(n, "scrub_progress_ratio", ""); progress < 0.3 || progress > 0.7 {
			s.T.Fatalf("progress %v after half the time", progress)
		}
		bt.Want(s.T, "it is behind", behind(), true)
		s.awaitStatus(true, "is behind", "at work")
		n.Stop(s.T)
		n.Restart(s.T)
		s.Await("the pass ends", func() bool { time.Sleep(time.Second); return !behind() })
		if read := s.sumOf(n, "scrub_bytes_total", "") / (1 << 20); read < 1 || read > 0.7*megabytes {
			s.T.Fatalf("%v MiB were read after the restart", read)
		}
	})
}

func TestV78ScrubberNamesDamagedTablesAndTheirRemedyWorks(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(scrubPeriod, "20000")
		p, n := s.newRottenPartition(), bt.Pick(s.Nodes...)
		for _, store := range []string{"index", "meta"} {
			n.Stop(s.T)
			n.Restart(s.T) // The start turns the write-ahead logs into tables.
			dir := n.DataDir + "/" + store
			names, _ := n.Disk().List(dir)
			names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") })
			time.Sleep(20 * time.Second)
			s.awaitDamageAlert(n, false)
			for _, name := range names {
				if _, err := n.Disk().Size(dir + "/" + name); err == nil {
					s.flipBitAt(n, dir+"/"+name, 10)
				}
			}
			s.awaitDamageAlert(n, true)
			s.awaitStatus(true, ".sst is damaged", "move "+dir+" away")

			n.Stop(s.T)
			s.Check(n.Disk().Rename(dir, n.DataDir+"/../"+store+".away"))
			if store == "meta" {
				s.Check(bt.RunOn(n.Host(), func() error {
					return offline.Repair(s.T.Context(), n.DataDir, n.Disk(), true, func(string) {})
				}))
			}
			n.Restart(s.T)
			s.awaitDamageAlert(n, false)
			p.awaitWhole(fourWords)
		}
	})
}

func TestV70LookupsByTimeAndQueuesWaitForRepairing(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p, leader := s.newRottenPartition(), s.Nodes[0]
		p.flip(leader, 0, bt.Pick[int64](inHeader, inRecords))
		s.Await("the first record is found by its time", func() bool {
			found := bt.Dial(s.T, leader.Addr).ListOffset(p.Topic, 0, 1)
			bt.WantOneOf(s.T, "code", found.ErrorCode, 0, bt.ErrKafkaStorage)
			return found.ErrorCode == 0 && found.Offset == 0
		})
		group, _ := s.Controller(s.T, leader).NewQueue(s.T, p.Topic)
		p.flip(leader, 0, inRecords)
		s.Await("the first record is delivered", func() bool {
			got := leader.NewShareConsumer(s.T, group, p.Topic).Poll()
			bt.Want(s.T, "corruption is reported in "+got, got == fmt.Sprint("!", bt.ErrCorruptMessage), false)
			return strings.HasPrefix(got, "0-")
		})
	})
}

func TestTruncationBehindDamageKeepsLookupsByTime(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.scrub.period.ms", "0")
		p, old := s.newRottenPartition(), s.Nodes[0]
		heal := isolate(old, s.Others(old)...)
		s.Check(p.Produce(old, 1, "stray"))
		p.Write(p.AwaitSuccessor(old), "fifth")
		p.flip(old, 1, inHeader)
		heal()
		old.AwaitPartition(s.T, p.Topic, 0, bt.InSync)
		s.Await("the first leader leads again", func() bool {
			_, err := s.command("topic", "elect", "--all", "--execute", "--broker", old.Addr)
			return err == nil && p.CurrentLeader() == old
		})
		s.Await("the lookup is answered", func() bool {
			found := bt.Dial(s.T, old.Addr).ListOffset(p.Topic, 0, 1)
			bt.Want(s.T, "the offset of the earliest time is above 0", found.Offset > 0, false)
			return found.ErrorCode == 0
		})
		p.awaitWhole(fourWords + " fifth")
	})
}
