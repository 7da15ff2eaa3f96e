//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// newSource starts a single broker for the cluster to mirror.
func (s *simulation) newSource() *lab.Lab {
	source := &lab.Lab{Cluster: bt.NewCluster(s.T, 1, "group.initial.rebalance.delay.ms=0"), T: s.T}
	source.StartAlone()
	return source
}

// mirrorCommand runs `millrace mirror` against any node.
func (s *simulation) mirrorCommand(args ...string) (string, error) {
	return s.command(slices.Concat([]string{"mirror"}, args, []string{"--admin", bt.Pick(s.Nodes...).AdminAddr})...)
}

func (s *simulation) mirror(source *lab.Lab, flags ...string) {
	s.Await("the mirror starts", func() bool {
		_, err := s.mirrorCommand(append([]string{"start", source.Nodes[0].Addr}, flags...)...)
		return err == nil
	})
}

// startMirror copies a topic from a source that is killed and cut off too. In the end it promotes the topic under more faults.
// The promoted log must then hold all that the source has acknowledged or served.
func (s *simulation) startMirror() {
	source := s.newSource()
	w, origin := checker.StartProducing(source, checker.NewWorkload(source, 1, lab.WithMinISR(2))), source.Nodes[0]
	s.mirror(source)
	s.special = append(s.special,
		fault{"kill the source", 0, func(*bt.Node) func() {
			if !origin.Alive() {
				return func() {}
			}
			origin.End()
			return func() { origin.Spawn(s.T) }
		}},
		fault{"cut from the source", 0, func(n *bt.Node) func() {
			return block(kernel.Drop, bt.Pick(routes(n, origin))...)
		}})
	s.loads = append(s.loads, load{[]*checker.Workload{w}, func() { s.awaitCopy(w) }, func() {
		source.Start(s.T)
		s.promote(w)
	}})
}

// awaitCopy waits until the cluster has a new record of each partition.
func (s *simulation) awaitCopy(w *checker.Workload) {
	w.AwaitProgress()
	s.describe(w.Topic.Name)
	for p, end := range w.Mark().Ends {
		s.Await(fmt.Sprintf("partition %d is copied up to %d", p, end), func() bool {
			resp, _ := s.ask(bt.Pick(s.Nodes...), bt.ListOffsetsRequest(w.Topic, p, -1)).(*kmsg.ListOffsetsResponse)
			return resp != nil && resp.Topics[0].Partitions[0].Offset >= end
		})
	}
}

func (s *simulation) promote(w *checker.Workload) {
	lagging, _ := routes(bt.Pick(s.Nodes...), w.Lab.Nodes[0])
	time.AfterFunc(rand.N(20*time.Second), block(kernel.Drop, lagging...))
	time.Sleep(time.Second)
	w.FinishProducing()
	w.Close()
	promoted := make(chan struct{})
	go func() {
		defer close(promoted)
		time.Sleep(rand.N(time.Second))
		s.Await("the topic is promoted", func() bool {
			out, err := s.mirrorCommand("promote", w.Topic.Name)
			return err == nil || strings.Contains(out, "not a mirror topic")
		})
	}()
	s.injectFaults(5 * time.Second)
	<-promoted
	s.heal()
	s.verifyCopy(w)
	w.Count("records promoted", w.Mark().Acked)
}
