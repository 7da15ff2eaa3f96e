package checker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/mqtt/packet"
	"millrace/test/brokertest"
	"millrace/test/lab"
)

const MQTTPartitions = 3

func ServeMQTT(l *lab.Lab) {
	l.Set("num.partitions", fmt.Sprint(MQTTPartitions))
	l.Set("millrace.net.loops", "2")
	for _, n := range l.Nodes {
		n.Settings["millrace.mqtt.listeners"] = MQTTAddr(n)
	}
}

func MQTTAddr(n *brokertest.Node) string {
	host, _, _ := net.SplitHostPort(n.Addr)
	return host + ":21883"
}

// MQTTLoad runs the clients of the topic mqtt. The embedded workload holds only the Kafka clients and the anomalies.
type MQTTLoad struct {
	Workload
	Sources []*MQTTSource
	Roaming []*MQTTSource
	inboxes []*mqttInbox
	running sync.WaitGroup
}

// MQTTSource numbers the messages of one publisher.
type MQTTSource struct {
	acked atomic.Uint32
	pause time.Duration
	// ticks makes all messages equal, so that only their number tells a new one from a retransmission.
	ticks bool

	mu      sync.Mutex
	id      RecordID // of the next message
	stopped bool
}

// next paces the publisher. Names go out of use quickly, so that later messages do not repair a wrong retained one.
func (s *MQTTSource) next() (m packet.Publish, ok bool) {
	if rand.IntN(8) == 0 {
		time.Sleep(s.pause)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return m, false
	}
	m.Name, m.Payload, m.Retain = fmt.Appendf(nil, "load/%d/%d", time.Now().UnixMilli()/250, rand.IntN(6)), s.id.Value(), rand.IntN(3) == 0
	if s.ticks {
		m.Name, m.Payload, m.Retain = []byte("load/tick/0"), s.tick().Value(), false
	}
	s.id.Number++
	return m, true
}

func (s *MQTTSource) tick() RecordID {
	return RecordID{Producer: s.id.Producer, Guarantee: atLeastOnce}
}

// stop returns the first id that was not sent.
func (s *MQTTSource) stop() RecordID {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	return s.id
}

func StartMQTTLoad(l *lab.Lab) *MQTTLoad {
	w := &MQTTLoad{Workload: Workload{History: newHistory(), Lab: l}}
	ctx, cancel := context.WithCancel(l.T.Context())
	w.Close = sync.OnceFunc(func() {
		cancel()
		w.running.Wait()
		for _, client := range w.Clients {
			client.Close()
		}
	})
	l.T.Cleanup(w.Close)
	w.startSubscribers(ctx)
	for i, qos := range []byte{1, 1, 1, 2, 2, 2, 2, 2, 2} {
		p := &mqttPublisher{
			mqttSession: w.session("publisher", i, qos),
			MQTTSource:  w.source([]Guarantee{1: atLeastOnce, 2: ExactlyOnce}[qos]),
		}
		p.ticks = i == 6
		p.run(ctx, p.handle)
		if p.roams {
			w.Roaming = append(w.Roaming, p.MQTTSource)
		}
	}
	w.startKafkaClients(ctx)
	return w
}

func (w *MQTTLoad) session(role string, i int, qos byte) mqttSession {
	return mqttSession{
		load:    w,
		name:    fmt.Sprintf("%s-%d-qos%d", role, i, qos),
		version: packet.V311 + packet.Version(i%2),
		qos:     qos,
		roams:   i%3 != 0,
	}
}

func (w *MQTTLoad) source(g Guarantee) *MQTTSource {
	s := &MQTTSource{pause: cmp.Or(w.Lab.MQTTPause, 15*time.Millisecond), id: RecordID{Producer: uint8(len(w.Sources)), Guarantee: g}}
	w.Sources = append(w.Sources, s)
	return s
}

func (w *MQTTLoad) inbox(name string, ordered, once bool) *mqttInbox {
	in := &mqttInbox{name: name, ordered: ordered, once: once, counts: map[RecordID]int{}}
	w.inboxes = append(w.inboxes, in)
	return in
}

func (w *MQTTLoad) startSubscribers(ctx context.Context) {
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
		w.Await(c.name+" has subscribed", c.subscribed.Load)
	}
}

func (w *MQTTLoad) startKafkaClients(ctx context.Context) {
	source := w.source(ExactlyOnce)
	producer := w.Client(kgo.MaxBufferedRecords(64), kgo.UnknownTopicRetries(-1), kgo.ProduceRequestTimeout(2*time.Second))
	w.running.Go(func() {
		for m, ok := source.next(); ok && ctx.Err() == nil; m, ok = source.next() {
			r := &kgo.Record{Topic: "mqtt", Key: m.Name, Value: m.Payload}
			if m.Retain {
				r.Headers = []kgo.RecordHeader{{Key: "mqtt.retain", Value: []byte("1")}}
			}
			producer.Produce(ctx, r, func(_ *kgo.Record, err error) {
				source.acked.Add(1)
				if err != nil {
					w.Report("refused", "the Kafka producer got %v", err)
				}
			})
		}
	})
	consumer, inbox := w.Client(kgo.ConsumeTopics("mqtt"), kgo.FetchMaxWait(time.Second/4)), w.inbox("the Kafka consumer", true, true)
	lab.RepeatUntilDone(ctx, &w.running, w.Lab.Paced(20*time.Millisecond), func() {
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			if r.Key != nil {
				inbox.add(w.decode(r.Value))
			}
		}
	})
}

func (w *MQTTLoad) decode(payload []byte) (id RecordID) {
	if _, err := binary.Decode(payload, binary.BigEndian, &id); err != nil || !bytes.Equal(payload, id.Value()) {
		w.Report("corrupt", "a payload is %.30x", payload)
	}
	return id
}

// Outage freezes a node until its roaming publishers have resent, through other nodes, the messages that it still holds.
func (w *MQTTLoad) Outage(n *brokertest.Node) (undo func()) {
	n.Pause(w.Lab.T)
	w.AwaitAcks(w.Roaming)
	return func() { n.Resume(w.Lab.T) }
}

func (w *MQTTLoad) AwaitAcks(sources []*MQTTSource) {
	var acked []uint32
	for _, s := range sources {
		acked = append(acked, s.acked.Load())
	}
	for i, s := range sources {
		w.Await(fmt.Sprintf("publisher %d gets acknowledgements", s.id.Producer), func() bool { return s.acked.Load() > acked[i]+mqttWindow })
	}
}

// AwaitTraffic waits until every client has made progress, so that the next fault meets messages in flight.
func (w *MQTTLoad) AwaitTraffic() {
	var received []int
	for _, in := range w.inboxes {
		received = append(received, in.distinct())
	}
	w.AwaitAcks(w.Sources)
	for i, in := range w.inboxes {
		w.Await(in.name+" gets messages", func() bool { return in.distinct() > received[i] })
	}
}
