//go:build sim

package scenario

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// load is a running workload of the nemesis.
type load struct {
	topics        []*checker.Workload
	awaitProgress func() // waits until every partition has gone on, without asking any particular node
	verify        func()
}

// workload is what the clients of one seed do.
type workload struct {
	name    string
	prepare func(*simulation)
	start   func(*simulation)
}

func workloads() []workload {
	nothing := func(*simulation) {}
	shortSessions := func(s *simulation) { checker.AllowShortSessions(s.Lab) }
	shortLocks := func(s *simulation) { checker.AllowShortLocks(s.Lab) }
	all := []workload{
		{"log", nothing, (*simulation).startLog},
		{"chain", shortSessions, (*simulation).startLogAndChain},
		{"ledger", (*simulation).compactOften, (*simulation).startRawLedger},
		{"queue", shortLocks, (*simulation).startQueue},
		{"growth", shortLocks, (*simulation).startGrowth},
		{"mqtt", (*simulation).addMQTT, (*simulation).startMQTT},
		{"compaction", (*simulation).compactOften, func(s *simulation) { s.startRemoving(maps.Clone) }},
		{"tiering", (*simulation).addBucket, (*simulation).startTiering},
		{"disaster", (*simulation).addBucket, (*simulation).startDisaster},
		{"mirror", (*simulation).expireOften, (*simulation).startMirror},
	}
	for i, w := range all {
		all[i].start = func(s *simulation) {
			s.admitClients()
			if w.name != "disaster" && rand.IntN(3) == 0 { // A disaster loses what is not tiered.
				s.startOperator()
			}
			w.start(s)
		}
	}
	return all
}

func (s *simulation) startOperator() {
	o := checker.StartOperator(s.Lab)
	s.loads = append(s.loads, load{[]*checker.Workload{o.Workload}, func() {}, o.Verify})
}

func (s *simulation) addRecords(w *checker.Workload) {
	s.loads = append(s.loads, load{[]*checker.Workload{w}, w.AwaitProgress, func() {
		w.Verify()
		if rand.IntN(2) == 0 {
			s.inspectCopy(w)
		}
	}})
}

func (s *simulation) startLog() {
	w := checker.StartLog(s.Lab)
	w.StartOvertakingProducer()
	w.StartPatientObserver()
	s.addRecords(w)
}

func (s *simulation) startLogAndChain() {
	s.addRecords(checker.StartProducing(s.Lab, checker.NewWorkload(s.Lab, 1, nil)))
	c := checker.StartChain(s.Lab)
	c.StartExpelledMembers()
	s.loads = append(s.loads, load{c.Topics, c.AwaitOutput, func() {
		c.StopProducing()
		c.Verify()
	}})
}

func (s *simulation) compactOften() {
	s.Set("log.cleaner.backoff.ms", bt.Pick("200", "2000"))
	s.Set("log.retention.check.interval.ms", "500")
}

func (s *simulation) startRawLedger() {
	d := checker.StartLedger(s.Lab)
	d.StartRawProducers()
	s.addLedger(d)
}

func (s *simulation) addLedger(d *checker.Ledger) {
	s.loads = append(s.loads, load{[]*checker.Workload{d.Workload}, func() { d.AwaitCommits() }, func() {
		d.StopProducing()
		d.Verify()
		d.CheckNoneHung()
	}})
}

func (s *simulation) startQueue() {
	w := checker.StartShares(s.Lab)
	s.loads = append(s.loads, load{w.Workloads(), w.AwaitDeliveries, w.Verify})
	consent := func(value string) bool {
		req := bt.AlterTopicRequest(w.Letters.Topic.Name, bt.Change("errors.deadletterqueue.group.enable", 0, &value))
		resp, _ := s.ask(bt.Pick(s.Nodes...), req).(*kmsg.IncrementalAlterConfigsResponse)
		return resp != nil && resp.Resources[0].ErrorCode == 0
	}
	s.special = append(s.special, fault{"dead letters are refused", 0, func(*bt.Node) func() {
		consent("false")
		s.repairs = append(s.repairs, func() { s.Await("dead letters are accepted", func() bool { return consent("true") }) })
		return func() { consent("true") }
	}})
}

func (s *simulation) addMQTT() {
	checker.ServeMQTT(s.Lab)
	s.Set("log.message.timestamp.after.max.ms", "86400000") // A node may start with its clock behind.
	// The last replica refuses messages that its disk does not take, and these publishers do not send a refused one again.
	s.faults = slices.DeleteFunc(s.faults, func(f fault) bool { return f.name == "full disk" || strings.HasPrefix(f.name, refusingDisk) })
	s.MQTTPause = 400*time.Millisecond + s.Paced(100*time.Millisecond)
}

func (s *simulation) startMQTT() {
	w := checker.StartMQTTLoad(s.Lab)
	awaitProgress := func() {
		switch {
		case s.lasting && s.run.Faults[starvedCPU] > 0:
			// Roaming clients hang up sooner than a starved node can answer, so their pauses are of their own making.
			w.AwaitAcks(slices.DeleteFunc(slices.Clone(w.Sources), func(p *checker.MQTTSource) bool { return slices.Contains(w.Roaming, p) }))
		case s.lasting: // The other clients have no keep alive, and would stay with a silent node.
			w.AwaitAcks(w.Roaming)
		default:
			w.AwaitTraffic()
		}
	}
	s.loads = append(s.loads, load{[]*checker.Workload{&w.Workload}, awaitProgress, func() {
		log := w.VerifyDeliveries()
		w.VerifyRetained(log)
		w.Count("MQTT messages acknowledged", len(log.Slots))
	}})
}

func (s *simulation) startRemoving(with func(map[string]string) map[string]string) {
	s.addRecords(checker.StartCompacted(s.Lab, with))
	s.addRecords(checker.StartTrimmed(s.Lab, with))
}

// startRackLoad adds consumers with racks, and disks that become so small that their nodes evict more than the others.
func (s *simulation) startRackLoad() {
	w := checker.StartRackLoad(s.Lab)
	s.loads = append(s.loads, load{[]*checker.Workload{w.Workload}, w.AwaitProgress, w.Verify})
	s.special = append(s.special, fault{"small disk", needsNode, func(n *bt.Node) func() {
		leaveRoom(floorBytes/2, n)
		return func() { n.Disk().SetCapacity(0) }
	}})
}

func (s *simulation) startTiering() {
	if len(s.Nodes) > 1 && s.Nodes[0].Settings["replica.selector.class"] != "" {
		s.startRackLoad()
	}
	if bt.Pick(true, false) {
		s.startRemoving(checker.Tiered)
		return
	}
	w := checker.StartTiered(s.Lab)
	s.loads = append(s.loads, load{w.Workloads(), w.Records.AwaitProgress, w.Verify})
}
