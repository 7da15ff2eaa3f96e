//go:build sim

package scenario

import (
	"slices"
	"testing"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

func TestX46PromotedCopySurvivesAPowerCut(t *testing.T) { promoteAndCutPower(t, 1) }

func TestX46PromotedCopySurvivesAPowerCutOfAllNodes(t *testing.T) { promoteAndCutPower(t, 3) }

func TestX46ForcedPromotionSurvivesAPowerCutOfAllNodes(t *testing.T) {
	promoteAndCutPower(t, 3, "--force")
}

func promoteAndCutPower(t *testing.T, size int, flags ...string) {
	const records = 50
	simulate(t, nodes(size), func(s *simulation) {
		for _, n := range s.Nodes {
			n.FixedStores = true // Small checkpoints would fsync the copy by chance.
		}
		s.start()
		source := s.newSource()
		topic, conn := source.Nodes[0].NewTopic(s.T, 1, nil), bt.Dial(s.T, source.Nodes[0].Addr)
		for i := range int64(records) {
			conn.MustProduce(topic, 0, numbered(i, 100))
		}
		hasAll := func(n *bt.Node) bool {
			end := bt.Dial(s.T, n.Addr).ListOffset(topic, 0, -1)
			return end.ErrorCode == bt.ErrNone && end.Offset == records
		}
		s.mirror(source)
		s.Await("the records are copied", func() bool { return slices.ContainsFunc(s.Nodes, hasAll) })

		// The fsync of one replica takes longer than a survey waits for its node.
		slow, released := bt.Pick(s.Nodes...), make(chan struct{})
		slow.Disk().Inject(disktest.Fault{Kind: disktest.KindSync, Path: ".msg", Until: released})
		timer := time.AfterFunc(5*time.Second, func() { close(released) })
		_, err := s.mirrorCommand(append([]string{"promote", "--all"}, flags...)...)
		s.Check(err)
		if timer.Stop() {
			close(released)
			s.T.Errorf("the promotion did not wait for the fsync of node %d", slow.ID)
		}

		for _, n := range s.Nodes {
			n.CutPower(disktest.CrashDrop)
		}
		s.start()
		s.Await("the records have survived", func() bool { return slices.ContainsFunc(s.Nodes, hasAll) })
	})
}
