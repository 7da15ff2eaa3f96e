package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	"millrace/test/brokertest"
)

const mqttPartitions = 3

func TestMQTTFaultsOnOneNode(t *testing.T)    { checkMQTT(t, 1) }
func TestMQTTFaultsOnThreeNodes(t *testing.T) { checkMQTT(t, 3) }

// TestMQTTFaultsOfTheNetwork adds network cuts, in one round that lasts for MILLRACE_TEST_TIME.
func TestMQTTFaultsOfTheNetwork(t *testing.T) {
	limit := brokertest.TimeLimit(t)
	if limit == 0 {
		t.Skip("run by make crash-mqtt")
	}
	inLab(t, 3, func(l *lab) {
		l.need(l.isolated)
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
			mqttRound(&lab{Cluster: brokertest.NewCluster(t, nodes), t: t}, passes, time.Time{})
		}
		if !t.Run("round", round) || time.Now().After(end) {
			return
		}
	}
}

// mqttRound injects every fault in each pass, and adds passes until the given time.
func mqttRound(l *lab, passes int, until time.Time) {
	t, nodes := l.t, len(l.Nodes)
	l.serveMQTT()
	if nodes == 1 {
		l.startAlone()
	} else {
		l.start()
	}
	m, w := newNemesis(l), l.startMQTTLoad()
	faults := append(m.processFaults(), m.networkFaults()...)
	if nodes > 1 {
		if passes == 1 { // the outage stands in for the pause, to save time
			faults = slices.DeleteFunc(faults, func(f nemesisFault) bool { return f.name == "pause" })
		}
		faults = append(faults, nemesisFault{"outage", wholeCluster, 0, w.outage})
	}
	m.choose(faults)
	w.awaitTraffic()
	for ; m.rounds < passes || time.Now().Before(until); m.rounds++ {
		for _, i := range m.random.Perm(len(m.faults)) {
			fault := m.faults[i]
			if nodes == 1 { // there is no failover to wait for
				fault.typical /= 5
			}
			m.step(fault)
			l.Start(t)
			w.awaitTraffic()
			l.Nodes[0].Request(t, kmsg.NewPtrElectLeadersRequest(), 2)
		}
	}
	log := w.verifyDeliveries()
	w.verifyRetained(log)
	m.kill(l.Nodes...)()
	l.Start(t)
	w.verifyRetained(log)
	t.Logf("no anomaly among %d acknowledged messages and %d retained names after %d faults", len(log.slots), len(log.retained), m.injected)
}

func (l *lab) serveMQTT() {
	l.set("num.partitions", fmt.Sprint(mqttPartitions))
	l.set("millrace.net.loops", "2")
	for _, n := range l.Nodes {
		n.Settings["millrace.mqtt.listeners"] = mqttAddr(n)
	}
}

func mqttAddr(n *brokertest.Node) string {
	host, _, _ := net.SplitHostPort(n.Addr)
	return host + ":21883"
}

// mqttLoad runs the clients of the topic mqtt. The embedded workload holds only the Kafka clients and the anomalies.
type mqttLoad struct {
	workload
	sources []*mqttSource
	roaming []*mqttSource
	inboxes []*mqttInbox
	running sync.WaitGroup
}

// mqttSource numbers the messages of one publisher.
type mqttSource struct {
	acked atomic.Uint32
	pause time.Duration
	// ticks makes all messages equal, so that only their number tells a new one from a retransmission.
	ticks bool

	mu      sync.Mutex
	id      recordID // of the next message
	stopped bool
}

// next paces the publisher. Names go out of use quickly, so that later messages do not repair a wrong retained one.
func (s *mqttSource) next() (m packet.Publish, ok bool) {
	if rand.IntN(8) == 0 {
		time.Sleep(s.pause)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return m, false
	}
	m.Name, m.Payload, m.Retain = fmt.Appendf(nil, "load/%d/%d", time.Now().UnixMilli()/250, rand.IntN(6)), s.id.value(), rand.IntN(3) == 0
	if s.ticks {
		m.Name, m.Payload, m.Retain = []byte("load/tick/0"), s.tick().value(), false
	}
	s.id.Number++
	return m, true
}

func (s *mqttSource) tick() recordID {
	return recordID{Producer: s.id.Producer, Guarantee: atLeastOnce}
}

// stop returns the first id that was not sent.
func (s *mqttSource) stop() recordID {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	return s.id
}

func (l *lab) startMQTTLoad() *mqttLoad {
	w := &mqttLoad{workload: workload{history: newHistory(), l: l}}
	ctx, cancel := context.WithCancel(l.t.Context())
	w.close = sync.OnceFunc(func() {
		cancel()
		w.running.Wait()
		for _, client := range w.clients {
			client.Close()
		}
	})
	l.t.Cleanup(w.close)
	w.startSubscribers(ctx)
	for i, qos := range []byte{1, 1, 1, 2, 2, 2, 2, 2, 2} {
		p := &mqttPublisher{
			mqttSession: w.session("publisher", i, qos),
			mqttSource:  w.source([]guarantee{1: atLeastOnce, 2: exactlyOnce}[qos]),
		}
		p.ticks = i == 6
		p.run(ctx, p.handle)
		if p.roams {
			w.roaming = append(w.roaming, p.mqttSource)
		}
	}
	w.startKafkaClients(ctx)
	return w
}

func (w *mqttLoad) session(role string, i int, qos byte) mqttSession {
	return mqttSession{
		load:    w,
		name:    fmt.Sprintf("%s-%d-qos%d", role, i, qos),
		version: packet.V311 + packet.Version(i%2),
		qos:     qos,
		roams:   i%3 != 0,
	}
}

func (w *mqttLoad) source(g guarantee) *mqttSource {
	s := &mqttSource{pause: cmp.Or(w.l.mqttPause, 15*time.Millisecond), id: recordID{Producer: uint8(len(w.sources)), Guarantee: g}}
	w.sources = append(w.sources, s)
	return s
}

func (w *mqttLoad) inbox(name string, ordered, once bool) *mqttInbox {
	in := &mqttInbox{name: name, ordered: ordered, once: once, counts: map[recordID]int{}}
	w.inboxes = append(w.inboxes, in)
	return in
}

func (w *mqttLoad) startSubscribers(ctx context.Context) {
	const shared = "$share/group/load/#"
	group := w.inbox("the shared group", false, false)
	for i, s := range []struct {
		filter string
		qos    byte
	}{{"load/#", 1}, {"load/+/+", 1}, {"#", 2}, {"load/#", 2}, {"$kafka/mqtt/#", 2}, {"load/#", 2}, {shared, 1}, {shared, 1}, {shared, 1}} {
		c := &mqttSubscriber{mqttSession: w.session("subscriber", i, s.qos), filter: s.filter, inbox: group, unreleased: map[uint16]bool{}}
		if s.filter != shared {
			c.inbox = w.inbox(c.name, true, s.qos == 2)
		}
		c.run(ctx, c.handle)
		w.await(c.name+" has subscribed", c.subscribed.Load)
	}
}

func (w *mqttLoad) startKafkaClients(ctx context.Context) {
	source := w.source(exactlyOnce)
	producer := w.client(kgo.MaxBufferedRecords(64), kgo.UnknownTopicRetries(-1), kgo.ProduceRequestTimeout(2*time.Second))
	w.running.Go(func() {
		for m, ok := source.next(); ok && ctx.Err() == nil; m, ok = source.next() {
			r := &kgo.Record{Topic: "mqtt", Key: m.Name, Value: m.Payload}
			if m.Retain {
				r.Headers = []kgo.RecordHeader{{Key: "mqtt.retain", Value: []byte("1")}}
			}
			producer.Produce(ctx, r, func(_ *kgo.Record, err error) {
				source.acked.Add(1)
				if err != nil {
					w.report("refused", "the Kafka producer got %v", err)
				}
			})
		}
	})
	consumer, inbox := w.client(kgo.ConsumeTopics("mqtt"), kgo.FetchMaxWait(time.Second/4)), w.inbox("the Kafka consumer", true, true)
	repeatUntilDone(ctx, &w.running, w.l.paced(20*time.Millisecond), func() {
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			if r.Key != nil {
				inbox.add(w.decode(r.Value))
			}
		}
	})
}

func (w *mqttLoad) decode(payload []byte) (id recordID) {
	if _, err := binary.Decode(payload, binary.BigEndian, &id); err != nil || !bytes.Equal(payload, id.value()) {
		w.report("corrupt", "a payload is %.30x", payload)
	}
	return id
}

// outage freezes a node until its roaming publishers have resent, through other nodes, the messages that it still holds.
func (w *mqttLoad) outage(n *brokertest.Node) (undo func()) {
	n.Pause(w.l.t)
	w.awaitAcks(w.roaming)
	return func() { n.Resume(w.l.t) }
}

func (w *mqttLoad) awaitAcks(sources []*mqttSource) {
	var acked []uint32
	for _, s := range sources {
		acked = append(acked, s.acked.Load())
	}
	for i, s := range sources {
		w.await(fmt.Sprintf("publisher %d gets acknowledgements", s.id.Producer), func() bool { return s.acked.Load() > acked[i]+mqttWindow })
	}
}

// awaitTraffic waits until every client has made progress, so that the next fault meets messages in flight.
func (w *mqttLoad) awaitTraffic() {
	var received []int
	for _, in := range w.inboxes {
		received = append(received, in.distinct())
	}
	w.awaitAcks(w.sources)
	for i, in := range w.inboxes {
		w.await(in.name+" gets messages", func() bool { return in.distinct() > received[i] })
	}
}
