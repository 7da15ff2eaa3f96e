//go:build sim

package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/perf"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const (
	// auditsMax bounds the cost of a seed, since each audit copies a disk and recovers it.
	auditsMax = 8
	// auditedFlush is the flush.ms of an audited topic, and flushAllowance what its fsyncs may take on a disk without a fault.
	auditedFlush, flushAllowance = 200 * time.Millisecond, 100 * time.Millisecond
)

// auditor checks the durability of each node by itself, which a power cut cannot, because another replica makes up for a loss.
// Its topic has as many replicas as min.insync.replicas, so an acknowledgement speaks for each of them. The auditor then recovers
// what a power cut at that moment would leave of one node's disk, on a spare host.
type auditor struct {
	*simulation
	topic    bt.Topic
	replicas [][]int32
	sizes    []int // of a partition's record in a request; 0 leaves the partition out
	spare    *kernel.Host
	audits   int
	// confirmed holds the log end of each partition, as acknowledged since a node last lost data.
	confirmed  []int64
	lossesSeen int
	// unsyncedMax is how many acknowledged records of a partition the topic lets a power cut take.
	unsyncedMax int64
}

func (s *simulation) newAuditor(configs map[string]string) *auditor {
	ids := lab.SomeOf(rand.Perm, s.Nodes)[:min(len(s.Nodes), bt.Pick(1, 2, 3, 3, 3))]
	if !s.Unreplicated && len(ids) == 1 { // The faults may take any one node's data away.
		ids = lab.SomeOf(rand.Perm, s.Nodes)
	}
	partitions := bt.Pick(1, 2, 4, 6) // The journal needs three.
	configs["segment.ms"] = bt.Pick("1000", "604800000")
	return s.newAuditorOf(ids, partitions, configs)
}

func (s *simulation) newAuditorOf(ids []int32, partitions int, configs map[string]string) *auditor {
	a := &auditor{simulation: s, spare: kernel.NewHost("127.3.0.1"), replicas: slices.Repeat([][]int32{ids}, partitions),
		sizes: []int{0, 10, 10, 10, 500, 500, 500, 20_000, 70_000}, confirmed: make([]int64, partitions)}
	configs["min.insync.replicas"], configs["message.timestamp.after.max.ms"] = fmt.Sprint(len(ids)), "86400000"
	a.topic = s.NewTopic(s.T, configs, a.replicas...)
	return a
}

// auditFlushInterval checks flush.ms, whose promise holds only while the disks are quick.
func (s *simulation) auditFlushInterval() {
	a := s.newAuditor(map[string]string{"flush.ms": fmt.Sprint(auditedFlush.Milliseconds()), bt.AcksFsync: "false"})
	for range 1 + rand.IntN(3) {
		s.Await("the audited topic takes records", a.produce)
		time.Sleep(rand.N(auditedFlush))
	}
	time.Sleep(auditedFlush + flushAllowance)
	a.audit(s.Node(bt.Pick(a.replicas[0]...)))
	a.remove()
}

// auditFlushMessages checks flush.messages above 1. The segments are small, so that an fsync often has to cover earlier ones.
func (s *simulation) auditFlushMessages() {
	every := bt.Pick(2, 3, 7)
	a := s.newAuditor(pairs([]string{fmt.Sprint("flush.messages=", every), neverFsync, smallSegments}))
	a.sizes, a.unsyncedMax = []int{0, 10, 500, 1000}, int64(every-1)
	for range every + rand.IntN(2*every) {
		s.Await("the audited topic takes records", a.produce)
	}
	a.audit(s.Node(bt.Pick(a.replicas[0]...)))
	a.remove()
}

// startAudits checks flush.messages=1, or one replica at the defaults, now and under the faults, until the returned function is called.
func (s *simulation) startAudits() (stop func()) {
	var a *auditor
	if s.flushesAlone && s.Unreplicated {
		a = s.newAuditorOf([]int32{bt.Pick(s.Nodes...).ID}, bt.Pick(1, 4, 6), map[string]string{"segment.ms": bt.Pick("1000", "604800000")})
	} else {
		a = s.newAuditor(map[string]string{"flush.messages": "1"})
	}
	for a.audits < 2 {
		a.burst()
	}
	if rand.IntN(3) == 0 {
		a.auditWithoutJournal()
	}
	ctx, cancel := context.WithCancel(s.T.Context())
	var running sync.WaitGroup
	lab.RepeatUntilDone(ctx, &running, s.faultTime()/auditsMax/2, a.burst)
	return func() {
		cancel()
		running.Wait()
		s.repairs = slices.Insert(s.repairs, 0, a.remove)
	}
}

// auditWithoutJournal lets one node fall back on the fsyncs of its segments.
func (a *auditor) auditWithoutJournal() {
	n := a.Node(bt.Pick(a.replicas[0]...))
	a.noteFault("full disk", n.ID)
	kind := bt.Pick(disktest.KindCreate, disktest.KindWrite)
	n.Disk().Inject(disktest.Fault{Kind: kind, Path: "/journal/", Times: -1, Err: syscall.ENOSPC})
	for range 3 {
		a.produce()
	}
	a.audit(n)
	n.Disk().ClearFaults()
	a.heal()
}

// burst sends requests that may share an fsync, and audits a node as soon as some of them are acknowledged.
func (a *auditor) burst() {
	var sending sync.WaitGroup
	for range 1 + rand.IntN(4) {
		sending.Go(func() {
			time.Sleep(rand.N(3 * time.Millisecond))
			if a.audits < auditsMax && a.produce() && rand.IntN(2) == 0 {
				a.audit(a.Node(bt.Pick(a.replicas[0]...)))
			}
		})
	}
	sending.Wait()
}

func (a *auditor) remove() {
	a.Await("the audited topic is deleted", func() bool { return a.deleteTopic(kmsg.DeleteTopicsRequestTopic{Topic: &a.topic.Name}) })
}

// produce sends one request for some partitions, and reports whether the nodes have confirmed any of it.
func (a *auditor) produce() (confirmed bool) {
	metadata, _ := a.ask(bt.Pick(a.Nodes...), bt.MetadataRequest(a.topic.Name)).(*kmsg.MetadataResponse)
	if metadata == nil || len(metadata.Topics[0].Partitions) == 0 || a.weakened {
		return false
	}
	leader, losses := a.Node(bt.Pick(metadata.Topics[0].Partitions...).Leader), a.losses
	if leader == nil || a.run.Faults[removal] > 0 { // That lowers the replication factor.
		return false
	}
	var parts []bt.Part
	for p := range int32(len(a.replicas)) {
		if size := bt.Pick(a.sizes...); size > 0 || p == 0 {
			parts = append(parts, bt.Part{Partition: p, Records: bt.BatchOf(strings.Repeat("a", size)).Encode()})
		}
	}
	req := bt.ProduceRequest(13, -1, a.topic, parts...)
	req.TimeoutMillis = 2000
	resp, _ := a.ask(leader, req).(*kmsg.ProduceResponse)
	if resp == nil || losses != a.losses {
		return false
	}
	if a.lossesSeen != losses {
		a.lossesSeen = losses
		clear(a.confirmed)
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode == 0 {
			a.confirmed[p.Partition], confirmed = max(a.confirmed[p.Partition], p.BaseOffset+1), true
		}
	}
	return confirmed
}

// audit fails the seed unless a node would have all that it has confirmed, were its power cut now.
func (a *auditor) audit(n *bt.Node) {
	a.audits++
	a.run.Counts["disks audited"]++
	disk, confirmed := n.Disk().Crash(bt.Pick(disktest.CrashDrop, disktest.CrashDrop, disktest.CrashMix)), slices.Clone(a.confirmed)
	disk.SetCapacity(0)
	ends := make([]int64, len(confirmed))
	for a.spare.Disk != nil {
		time.Sleep(time.Millisecond)
	}
	a.spare.Disk = disk
	for _, dir := range dirsOf(n) {
		a.Check(bt.RunOn(a.spare, func() error { return a.recoverEnds(disk, dir, ends) }))
	}
	a.spare.Disk = nil
	for p, end := range ends {
		if durable := confirmed[p] - a.unsyncedMax; end < durable {
			a.T.Errorf("not durable: node %d has confirmed partition %d of %s up to offset %d, and a power cut leaves %d",
				n.ID, p, a.topic.Name, durable, end)
		}
	}
}

// recoverEnds opens a data directory, and raises ends to those of the logs in it.
func (a *auditor) recoverEnds(disk *disktest.Disk, dir string, ends []int64) error {
	store, err := engine.Open(a.T.Context(), engine.Options{Dir: dir, FS: disk, IndexFS: disk.PebbleFS(), Pool: perf.NewPool(0),
		Logger: slog.New(slog.DiscardHandler), Writers: 1, IndexCacheBytes: 1 << 20})
	if err != nil {
		return err
	}
	keepAll := engine.ShardConfig{SegmentBytes: 1 << 30, RetentionAge: engine.Forever, CompressAfter: engine.Forever}
	for p := range ends {
		spec := engine.ShardSpec{TopicName: a.topic.Name, Config: &keepAll, Replicated: true}
		shard, err := store.EnsureShard(model.ShardID{Topic: a.topic.ID, Partition: int32(p)}, spec)
		if err != nil {
			return err
		}
		ends[p] = max(ends[p], shard.NextOffset())
	}
	return store.Close()
}
