//go:build sim

package scenario

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/inspect"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// The seeds repair only copies of disks. Here a broker serves the result.
func TestFetchesSkipSegmentsThatARepairGaveUp(t *testing.T) {
	const segments = 6
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		topic, conn := n.NewTopic(s.T, 1, map[string]string{"segment.bytes": "1048576"}), bt.Dial(s.T, n.Addr)
		for range segments {
			conn.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", 600_000)))
		}
		n.Stop(s.T)
		paths := segmentsOf(n)
		for _, lost := range []int{1, 2, 4} {
			s.Check(n.Disk().Remove(paths[lost]))
		}
		s.Check(bt.RunOn(n.Host(), func() error { return inspect.Repair(n.DataDir, n.Disk(), true, func(string) {}) }))
		n.Restart(s.T)
		conn = bt.Dial(s.T, n.Addr)
		for offset, want := range [segments]int64{0, 3, 3, 3, 5, 5} {
			records, _, err := bt.Delivered(conn.Fetch(topic, 0, int64(offset)), int64(offset))
			if err != nil || len(records) == 0 || records[0].Offset != want {
				s.T.Errorf("a Fetch at offset %d has %d records, which should begin at offset %d (%v)", offset, len(records), want, err)
			}
		}
	})
}

func TestV130NewReplicaHidesAbortedRecordsBeforeAGap(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		s.openAdmin()
		n := s.Controller(s.T, s.Nodes[0])
		configs := pairs([]string{"segment.bytes=1048576", "min.insync.replicas=1", "unclean.leader.election.enable=true"})
		topic := s.NewTopic(s.T, configs, []int32{n.ID})
		x, large := bt.Dial(s.T, n.Addr).NewTransactor(topic), strings.Repeat("v", 300_000)
		bt.RequireCode(s.T, "the first Produce to be aborted", x.Produce(12, large), bt.ErrNone)
		bt.RequireCode(s.T, "the second Produce to be aborted", x.Produce(12, large), bt.ErrNone)
		bt.RequireCode(s.T, "the abort", x.End(5, false), bt.ErrNone)
		x.AwaitState("CompleteAbort")
		bt.RequireCode(s.T, "the Produce to be committed", x.Produce(12, large), bt.ErrNone)
		bt.RequireCode(s.T, "the commit", x.End(5, true), bt.ErrNone)
		x.AwaitState("CompleteCommit")

		n.Stop(s.T)
		s.Check(n.Disk().Remove(segmentsOfTopic(n, topic.ID)[1]))
		s.Check(bt.RunOn(n.Host(), func() error { return inspect.Repair(n.DataDir, n.Disk(), true, func(string) {}) }))
		s.start()
		s.awaitInSync()

		added := s.Others(n)[0]
		s.ask(added, checker.Reassignment([]*checker.Workload{{Topic: topic, Replicas: [][]int32{{added.ID}}}}, slices.Clone))
		s.Await("the new replica leads", func() bool { return s.describe(topic.Name).Partitions[0].Leader == added.ID })
		var offsets []int64
		next := int64(0)
		s.Await("the consumer reaches the end", func() bool {
			resp := bt.Dial(s.T, added.Addr).Try(bt.CommittedFetch(topic, bt.FetchFrom{Offset: next}), 12).(*kmsg.FetchResponse)
			records, after, err := bt.Delivered(resp.Topics[0].Partitions[0], next)
			s.Check(err)
			for _, r := range records {
				offsets = append(offsets, r.Offset)
			}
			next = after
			return next == 5
		})
		bt.RequireSlice(s.T, "the committed offsets", offsets, []int64{3})
		s.Await("the moved log goes", func() bool {
			names, err := n.Disk().List(n.DataDir)
			return err == nil && !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".moved") })
		})
	})
}
