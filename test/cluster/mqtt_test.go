package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestMQTTFaultsOnOneNode(t *testing.T) { checkMQTT(t, 1) }

func TestMQTTFaultsOnThreeNodes(t *testing.T) { checkMQTT(t, 3) }

// TestMQTTFaultsOfTheNetwork adds network cuts, in one round that lasts for MILLRACE_TEST_TIME.
func TestMQTTFaultsOfTheNetwork(t *testing.T) {
	limit := brokertest.TimeLimit(t)
	if limit == 0 {
		t.Skip("run by make crash-mqtt")
	}
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Need(l.Isolated)
		mqttRound(l, 1, time.Now().Add(limit))
	})
}

// checkMQTT kills, stops and freezes brokers under MQTT and Kafka clients that use the same names. It runs one round, or
// longer ones for MILLRACE_TEST_TIME.
func checkMQTT(t *testing.T, nodes int) {
	t.Parallel()
	limit, passes := brokertest.TimeLimit(t), 1
	if limit > 0 {
		passes = 3
	}
	for end := time.Now().Add(limit); ; {
		round := func(t *testing.T) {
			mqttRound(&lab.Lab{Cluster: brokertest.NewCluster(t, nodes), T: t}, passes, time.Time{})
		}
		if !t.Run("round", round) || time.Now().After(end) {
			return
		}
	}
}

// mqttRound injects every fault in each pass, and adds passes until the given time.
func mqttRound(l *lab.Lab, passes int, until time.Time) {
	t, nodes := l.T, len(l.Nodes)
	checker.ServeMQTT(l)
	if nodes == 1 {
		l.StartAlone()
	} else {
		l.StartAll()
	}
	m, w := newNemesis(l), checker.StartMQTTLoad(l)
	faults := append(m.processFaults(), m.networkFaults()...)
	if nodes > 1 {
		if passes == 1 { // the outage stands in for the pause, to save time
			faults = slices.DeleteFunc(faults, func(f nemesisFault) bool { return f.name == "pause" })
		}
		faults = append(faults, nemesisFault{"outage", wholeCluster, 0, w.Outage})
	}
	m.choose(faults)
	w.AwaitTraffic()
	for ; m.rounds < passes || time.Now().Before(until); m.rounds++ {
		for _, i := range m.random.Perm(len(m.faults)) {
			fault := m.faults[i]
			if nodes == 1 { // there is no failover to wait for
				fault.typical /= 5
			}
			m.step(fault)
			l.Start(t)
			w.AwaitTraffic()
			l.Nodes[0].Request(t, kmsg.NewPtrElectLeadersRequest(), 2)
		}
	}
	log := w.VerifyDeliveries()
	w.VerifyRetained(log)
	m.kill(l.Nodes...)()
	l.Start(t)
	w.VerifyRetained(log)
	t.Logf("no anomaly among %d acknowledged messages and %d retained names after %d faults", len(log.Slots), len(log.Retained), m.injected)
}
