//go:build sim

package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

// newSource starts a single broker for the cluster to mirror.
func (s *simulation) newSource() *lab {
	source := &lab{Cluster: bt.NewCluster(s.t, 1, "group.initial.rebalance.delay.ms=0"), t: s.t}
	source.startAlone()
	return source
}

// mirrorCommand runs `millrace mirror` against any node.
func (s *simulation) mirrorCommand(args ...string) (string, error) {
	return s.command(slices.Concat([]string{"mirror"}, args, []string{"--admin", bt.Pick(s.Nodes...).AdminAddr})...)
}

func (s *simulation) mirror(source *lab, flags ...string) {
	s.await("the mirror starts", func() bool {
		_, err := s.mirrorCommand(append([]string{"start", source.Nodes[0].Addr}, flags...)...)
		return err == nil
	})
}

// startMirror copies a topic from a source that is killed and cut off too. In the end it promotes the topic under more faults.
// The promoted log must then hold all that the source has acknowledged or served.
func (s *simulation) startMirror() {
	source := s.newSource()
	w, origin := source.startProducing(source.newWorkload(1, withMinISR(2))), source.Nodes[0]
	s.mirror(source)
	s.special = append(s.special,
		simFault{"kill the source", 0, func(*bt.Node) func() {
			if !origin.Alive() {
				return func() {}
			}
			origin.End()
			return func() { origin.Spawn(s.t) }
		}},
		simFault{"cut from the source", 0, func(n *bt.Node) func() {
			return block(kernel.Drop, bt.Pick(routes(n, origin))...)
		}})
	s.loads = append(s.loads, load{[]*workload{w}, func() { s.awaitCopy(w) }, func() {
		source.Start(s.t)
		s.promote(w)
	}})
}

// awaitCopy waits until the cluster has a new record of each partition.
func (s *simulation) awaitCopy(w *workload) {
	w.awaitProgress()
	s.describe(w.topic.Name)
	for p, end := range w.mark().ends {
		s.await(fmt.Sprintf("partition %d is copied up to %d", p, end), func() bool {
			resp, _ := s.ask(bt.Pick(s.Nodes...), bt.ListOffsetsRequest(w.topic, p, -1)).(*kmsg.ListOffsetsResponse)
			return resp != nil && resp.Topics[0].Partitions[0].Offset >= end
		})
	}
}

func (s *simulation) promote(w *workload) {
	lagging, _ := routes(bt.Pick(s.Nodes...), w.l.Nodes[0])
	time.AfterFunc(rand.N(20*time.Second), block(kernel.Drop, lagging...))
	time.Sleep(time.Second)
	w.finishProducing()
	w.close()
	promoted := make(chan struct{})
	go func() {
		defer close(promoted)
		time.Sleep(rand.N(time.Second))
		s.await("the topic is promoted", func() bool {
			out, err := s.mirrorCommand("promote", w.topic.Name)
			return err == nil || strings.Contains(out, "not a mirror topic")
		})
	}()
	s.injectFaults(5 * time.Second)
	<-promoted
	s.heal()
	s.verifyCopy(w)
	w.count("records promoted", w.mark().acked)
}
