//go:build sim

package cluster

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// load is a running workload of the nemesis.
type load struct {
	topics        []*workload
	awaitProgress func() // waits until every partition has gone on, without asking any particular node
	verify        func()
}

// simWorkload is what the clients of one seed do.
type simWorkload struct {
	name    string
	prepare func(*simulation)
	start   func(*simulation)
}

func simWorkloads() []simWorkload {
	nothing := func(*simulation) {}
	return []simWorkload{
		{"log", nothing, (*simulation).startLog},
		{"chain", (*simulation).allowShortSessions, (*simulation).startLogAndChain},
		{"ledger", (*simulation).compactOften, (*simulation).startRawLedger},
		{"queue", (*simulation).allowShortLocks, (*simulation).startQueue},
		{"growth", (*simulation).allowShortLocks, (*simulation).startGrowth},
		{"mqtt", (*simulation).addMQTT, (*simulation).startMQTT},
		{"compaction", (*simulation).compactOften, func(s *simulation) { s.startRemoving(maps.Clone) }},
		{"tiering", (*simulation).addBucket, (*simulation).startTiering},
		{"disaster", (*simulation).addBucket, (*simulation).startDisaster},
		{"mirror", nothing, (*simulation).startMirror},
	}
}

func (s *simulation) addRecords(w *workload) {
	s.loads = append(s.loads, load{[]*workload{w}, w.awaitProgress, w.verify})
}

func (s *simulation) startLog() {
	w := s.startWorkload()
	w.startOvertakingProducer()
	w.startPatientObserver()
	s.addRecords(w)
}

func (s *simulation) startLogAndChain() {
	s.addRecords(s.startProducing(s.newWorkload(1, nil)))
	c := s.startChain()
	c.startExpelledMembers()
	s.loads = append(s.loads, load{c.topics, c.awaitOutput, func() {
		c.stopProducing()
		c.verify()
	}})
}

func (s *simulation) compactOften() {
	s.set("log.cleaner.backoff.ms", bt.Pick("200", "2000"))
	s.set("log.retention.check.interval.ms", "500")
}

func (s *simulation) startRawLedger() {
	d := s.startLedger()
	d.startRawProducers()
	s.addLedger(d)
}

func (s *simulation) addLedger(d *ledger) {
	s.loads = append(s.loads, load{[]*workload{d.workload}, func() { d.awaitCommits() }, func() {
		d.stopProducing()
		d.verify()
		d.checkNoneHung()
	}})
}

func (s *simulation) startQueue() {
	w := s.startShares()
	s.loads = append(s.loads, load{w.workloads(), w.awaitDeliveries, w.verify})
	consent := func(value string) bool {
		req := bt.AlterTopicRequest(w.letters.topic.Name, bt.Change("errors.deadletterqueue.group.enable", 0, &value))
		resp, _ := s.ask(bt.Pick(s.Nodes...), req).(*kmsg.IncrementalAlterConfigsResponse)
		return resp != nil && resp.Resources[0].ErrorCode == 0
	}
	s.special = append(s.special, simFault{"dead letters are refused", 0, func(*bt.Node) func() {
		consent("false")
		s.repairs = append(s.repairs, func() { s.await("dead letters are accepted", func() bool { return consent("true") }) })
		return func() { consent("true") }
	}})
}

func (s *simulation) addMQTT() {
	s.serveMQTT()
	s.set("log.message.timestamp.after.max.ms", "86400000") // A node may start with its clock behind.
	// The last replica refuses messages that its disk does not take, and these publishers do not send a refused one again.
	s.faults = slices.DeleteFunc(s.faults, func(f simFault) bool { return f.name == "full disk" || strings.HasPrefix(f.name, refusingDisk) })
	s.mqttPause = 400*time.Millisecond + s.paced(100*time.Millisecond)
}

func (s *simulation) startMQTT() {
	w := s.startMQTTLoad()
	awaitProgress := func() {
		switch {
		case s.lasting && s.run.Faults[starvedCPU] > 0:
			// Roaming clients hang up sooner than a starved node can answer, so their pauses are of their own making.
			w.awaitAcks(slices.DeleteFunc(slices.Clone(w.sources), func(p *mqttSource) bool { return slices.Contains(w.roaming, p) }))
		case s.lasting: // The other clients have no keep alive, and would stay with a silent node.
			w.awaitAcks(w.roaming)
		default:
			w.awaitTraffic()
		}
	}
	s.loads = append(s.loads, load{[]*workload{&w.workload}, awaitProgress, func() {
		log := w.verifyDeliveries()
		w.verifyRetained(log)
		w.count("MQTT messages acknowledged", len(log.slots))
	}})
}

func (s *simulation) startRemoving(with func(map[string]string) map[string]string) {
	s.addRecords(s.startCompacted(with))
	s.addRecords(s.startTrimmed(with))
}

func (s *simulation) startTiering() {
	if bt.Pick(true, false) {
		s.startRemoving(tiered)
		return
	}
	w := s.startTiered()
	s.loads = append(s.loads, load{w.workloads(), w.records.awaitProgress, w.verify})
}
