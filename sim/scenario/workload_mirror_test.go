//go:build sim

package scenario

import (
	"fmt"
	"maps"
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
		_, err := s.mirrorCommand(append([]string{"start", strings.Join(source.Addrs(), ",")}, flags...)...)
		return err == nil
	})
}

// startMirror copies topics from a broker or a cluster that has faults too. In the end it promotes them under more faults. The
// promoted logs must then hold all that the source has acknowledged or served, and has not deleted. That includes old records
// which only a default of the source keeps, after the configs of their topic are replaced.
func (s *simulation) startMirror() {
	cluster := bt.NewCluster(s.T, bt.Pick(1, 3, 3), "group.initial.rebalance.delay.ms=0", "log.retention.check.interval.ms=500",
		sourceRetention)
	source := &lab.Lab{Cluster: cluster, T: s.T, Slowdown: s.Slowdown, Variety: s.Variety}
	if len(source.Nodes) == 1 {
		source.StartAlone()
	} else {
		source.StartAll()
	}
	replicated := func(configs map[string]string) map[string]string {
		all := lab.WithMinISR(2) // for the copy, whatever the size of the source
		maps.Copy(all, configs)
		return all
	}
	topics := []*checker.Workload{checker.StartProducing(source, checker.NewWorkload(source, 1, replicated(nil)))}
	if rand.IntN(2) == 0 { // Its deletions overtake a mirror that lags.
		topics = append(topics, checker.StartTrimmed(source, replicated))
	}
	aged := s.newAgedTopic(source)
	s.mirror(source)
	s.special = append(s.special, s.sourceFaults(source)...)
	awaitCopies := func() {
		for _, w := range topics {
			s.awaitCopy(w)
		}
	}
	s.loads = append(s.loads, load{topics, awaitCopies, func() { s.promote(source, topics, aged) }})
}

// sourceFaults lose no data, since a source whose log diverges stops the mirror.
func (s *simulation) sourceFaults(source *lab.Lab) []fault {
	atSource := func(name string, begin func(origin *bt.Node) (end func())) fault {
		return fault{name, 0, func(*bt.Node) func() {
			origin := bt.Pick(source.Nodes...)
			if !s.reserve(needsNode, origin) {
				return func() {}
			}
			end := begin(origin)
			return func() {
				end()
				s.release(needsNode, origin)
			}
		}}
	}
	faults := []fault{
		atSource("kill the source", s.crashNow(s.kill)),
		atSource("stop the source", func(origin *bt.Node) func() {
			origin.Stop(s.T)
			return func() { origin.Spawn(s.T) }
		}),
		{"cut from the source", 0, func(n *bt.Node) func() {
			return block(kernel.Drop, bt.Pick(routes(n, bt.Pick(source.Nodes, []*bt.Node{bt.Pick(source.Nodes...)})...))...)
		}},
	}
	if len(source.Nodes) == 1 {
		return faults
	}
	return append(faults,
		atSource("pause the source", func(origin *bt.Node) func() {
			origin.Pause(s.T)
			return func() { origin.Resume(s.T) }
		}),
		atSource("cut within the source", func(origin *bt.Node) func() { return isolate(origin, source.Others(origin)...) }),
		atSource("preferred leaders of the source", func(origin *bt.Node) func() {
			if c, err := bt.DialTCP(origin.Addr); err == nil {
				defer c.Close()
				(&bt.Conn{NetConn: c}).Try(kmsg.NewPtrElectLeadersRequest(), 2)
			}
			return func() {}
		}))
}

// awaitCopy waits until the cluster has a new record of each partition, and has followed the source's deletions.
func (s *simulation) awaitCopy(w *checker.Workload) {
	starts := w.TakeDeletions()
	w.AwaitProgress()
	s.describe(w.Topic.Name)
	reaches := func(p int32, timestamp, offset int64) bool {
		resp, _ := s.ask(bt.Pick(s.Nodes...), bt.ListOffsetsRequest(w.Topic, p, timestamp)).(*kmsg.ListOffsetsResponse)
		return resp != nil && resp.Topics[0].Partitions[0].Offset >= offset
	}
	for p, end := range w.Mark().Ends {
		s.Await(fmt.Sprintf("partition %d is copied up to %d", p, end), func() bool { return reaches(p, -1, end) })
		s.Await(fmt.Sprintf("partition %d begins at %d", p, starts[p]), func() bool { return reaches(p, -2, starts[p]) })
	}
}

func (s *simulation) promote(source *lab.Lab, topics []*checker.Workload, aged bt.Topic) {
	lagging, repaired := bt.Pick(s.Nodes...), time.Now().Add(rand.N(20*time.Second))
	cut, _ := routes(lagging, source.Nodes...)
	s.noteFault("cut from the source", lagging.ID)
	time.AfterFunc(time.Until(repaired), block(kernel.Drop, cut...))
	time.Sleep(time.Second)
	for _, w := range topics {
		w.FinishProducing()
		w.Close()
		w.TakeDeletions() // A promotion does not wait for them.
	}
	promoted := make(chan struct{})
	go func() {
		defer close(promoted)
		time.Sleep(rand.N(time.Second))
		promote := func(name string) {
			s.Await("the topic is promoted", func() bool {
				out, err := s.mirrorCommand("promote", name)
				return err == nil || strings.Contains(out, "not a mirror topic")
			})
		}
		for _, w := range topics {
			promote(w.Topic.Name)
		}
		promote(aged.Name)
		s.redeclare(aged)
	}()
	s.injectFaults(5 * time.Second)
	<-promoted
	time.Sleep(time.Until(repaired)) // The cluster has not healed while the cut lasts.
	s.heal()
	s.verifyAged(aged)
	for _, w := range topics {
		w.ForgetEpochs()
		s.verifyCopy(w)
		w.Count("records promoted", w.Mark().Acked)
	}
}
