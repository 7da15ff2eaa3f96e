//go:build sim

package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/indexstore"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const (
	auditedRetention = 10 * time.Second
	// A partition is written for a burst, and then rests until its records have expired. More appends would hide a wrong date.
	retentionBurst = 8 * time.Second
	retentionCycle = retentionBurst + auditedRetention + 2*time.Second
	retentionCheck = "log.retention.check.interval.ms"
)

// retentionAudit checks that no record of a partition goes before its retention.
type retentionAudit struct {
	*simulation
	topic     bt.Topic
	partition int32
	stamped   time.Duration // Records have a timestamp for this long in each burst, and none afterwards.
	began     time.Time
	kept      []agingRecord // acknowledged, and not yet seen to be deleted
}

type agingRecord struct {
	offset, timestamp int64
	sent              time.Time
}

// startRetentionAudits runs until the returned function is called, in the seeds whose brokers apply retention often.
func (s *simulation) startRetentionAudits() (stop func()) {
	if s.Nodes[0].Settings[retentionCheck] == "" || slices.Contains(needsReplication, s.run.Workload) {
		return func() {}
	}

	ids := lab.SomeOf(rand.Perm, s.Nodes)[:min(len(s.Nodes), 3)]
	configs := map[string]string{
		"retention.ms": fmt.Sprint(auditedRetention.Milliseconds()), "segment.ms": bt.Pick("5000", "604800000"),
		"flush.messages": "1", "min.insync.replicas": fmt.Sprint(min(len(ids), 2)), "file.delete.delay.ms": "0",
	}
	if s.bucket != nil {
		configs = checker.Tiered(configs)
	}
	stamped := []time.Duration{0, time.Second, retentionBurst}
	topic := s.NewTopic(s.T, configs, slices.Repeat([][]int32{ids}, len(stamped))...)

	ctx, cancel := context.WithCancel(s.T.Context())
	var running sync.WaitGroup
	for p := range stamped {
		a := &retentionAudit{simulation: s, topic: topic, partition: int32(p), stamped: stamped[p], began: time.Now()}
		lab.RepeatUntilDone(ctx, &running, 700*time.Millisecond, a.step)
	}
	return func() {
		cancel()
		running.Wait()
		s.repairs = slices.Insert(s.repairs, 0, func() {
			s.Await("the aging topic is deleted", func() bool { return s.deleteTopic(kmsg.DeleteTopicsRequestTopic{Topic: &topic.Name}) })
		})
	}
}

func (a *retentionAudit) step() {
	metadata, _ := a.ask(bt.Pick(a.Nodes...), bt.MetadataRequest(a.topic.Name)).(*kmsg.MetadataResponse)
	if metadata == nil || len(metadata.Topics[0].Partitions) == 0 {
		return
	}
	if leader := a.Node(metadata.Topics[0].Partitions[a.partition].Leader); leader != nil {
		a.produce(leader)
		a.check(leader)
	}
}

func (a *retentionAudit) produce(leader *bt.Node) {
	r := agingRecord{timestamp: -1, sent: time.Now()}
	switch phase := r.sent.Sub(a.began) % retentionCycle; {
	case phase >= retentionBurst:
		return
	case phase < a.stamped:
		r.timestamp = r.sent.UnixMilli()
	}

	batch := bt.NewBatch(bt.Record{Value: []byte("aging"), Timestamp: r.timestamp})
	req := bt.ProduceRequest(13, -1, a.topic, bt.Part{Partition: a.partition, Records: batch.Encode()})
	if resp, _ := a.ask(leader, req).(*kmsg.ProduceResponse); resp != nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		r.offset = resp.Topics[0].Partitions[0].BaseOffset
		a.kept = append(a.kept, r)
	}
}

func (a *retentionAudit) check(leader *bt.Node) {
	resp, _ := a.ask(leader, bt.ListOffsetsRequest(a.topic, a.partition, -2)).(*kmsg.ListOffsetsResponse)
	if resp == nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return
	}
	if a.run.Faults["clock jump"] > 0 { // A broker believes a wrong clock after a few checks.
		return
	}

	skew := kernel.Now() / 50 // Each host's clock drifts by up to 1 %.
	for start := resp.Topics[0].Partitions[0].Offset; len(a.kept) > 0 && a.kept[0].offset < start; a.kept = a.kept[1:] {
		r := a.kept[0]
		if age := time.Since(r.sent); age+skew < auditedRetention {
			a.T.Errorf("deleted before its retention: offset %d of %s-%d, with timestamp %d, has left node %d after %v of %v",
				r.offset, a.topic.Name, a.partition, r.timestamp, leader.ID, age, auditedRetention)
		}
		a.run.Counts[expiredInTime]++
	}
}

const expiredInTime = "records kept for their retention"

func TestK16KillOfAllAndIndexRebuildShortenNoRetention(t *testing.T) {
	simulate(t, func() int { return bt.Pick(1, 3) }, func(s *simulation) {
		s.Set(retentionCheck, "500")
		s.start()
		s.openAdmin()
		for _, rebuilds := range []bool{false, true} {
			stop, before := s.startRetentionAudits(), s.run.Counts[expiredInTime]
			time.Sleep(retentionBurst)
			for _, n := range s.Nodes {
				s.kill(n)
				if rebuilds {
					s.Check(n.Disk().RemoveAll(filepath.Join(n.DataDir, indexstore.DirName)))
				}
			}
			s.start()
			time.Sleep(auditedRetention)
			s.Await("records expire", func() bool { return s.run.Counts[expiredInTime] > before })
			stop()
		}
	})
}
