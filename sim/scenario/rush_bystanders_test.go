//go:build sim

package scenario

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const (
	// A light client takes a step in every stepTime.
	stepTime  = 100 * time.Millisecond
	rushSteps = int(rushTime / stepTime)
	// timeoutMin is the least request timeout of a light producer, after which it sends all again that is open.
	timeoutMin = 5 * time.Second
	// shareWriteTimeout is share.coordinator.write.timeout.ms. Where the links and disks explain a longer wait, they explain its error.
	shareWriteTimeout = 5 * time.Second
)

// due returns when a light client takes a step.
func (r *rush) due(step int) time.Duration { return r.began + time.Duration(step)*stepTime }

// stepwise takes one step after the other while the rush lasts, or until one fails.
func (r *rush) stepwise(w *waiter, step func() (ok bool)) {
	for ok := true; ok && r.lasts(); time.Sleep(stepTime) {
		began := kernel.Now()
		ok = step()
		w.served(began)
	}
}

// prepareBystanders returns the clients of topics without heavy work.
func (r *rush) prepareBystanders() []func() {
	l, replicas := &r.limits, r.drawReplicas()
	quiet := r.newTopic(1, replicas, drawTopicConfigs())
	stored := l.committed(replicas)
	acks, acknowledged := int16(-1), stored
	if bt.Pick(true, false) {
		acks, acknowledged = 1, l.appended()
	}
	producer := r.newWaiter(fmt.Sprint("a light producer of another topic with acks=", acks), acknowledged)
	consumer := r.newWaiter("a live consumer", stored+l.asked())

	return []func(){
		func() { r.produceLightly(producer, quiet, acks, 100) },
		func() {
			r.consume(consumer.what, quiet, 0, 1, func(step int) { consumer.served(r.due(step)) }, func() {})
		},
		r.committer(quiet), r.worker(quiet, stored), r.subscriber(),
	}
}

// besideCrowd returns the light clients of a crowded partition whose log ends at an offset.
func (r *rush) besideCrowd(t *crowdedTopic, end int64) []func() {
	l := &r.limits
	what := "a crowded partition"
	if t.flood.producers == 0 {
		what = "a partition that moves"
	}
	light := r.newWaiter("a light producer with acks=1 of "+what, l.appended())
	safe := r.newWaiter("a light producer with acks=all of "+what, unbounded)
	consumer := r.newWaiter("the next records of a consumer of "+what, stepTime+l.committed(t.replicas)+l.fetched()/2)

	return []func(){
		func() { r.produceLightly(light, t.Topic, 1, bt.Pick(100, 4000)) },
		func() { r.produceLightly(safe, t.Topic, -1, 100) },
		func() {
			last := r.began
			r.consume(consumer.what, t.Topic, end, 2, func(int) {}, func() {
				consumer.served(last)
				last = kernel.Now()
			})
		},
	}
}

// produceLightly sends a record at each step, whether or not the earlier ones are acknowledged. Like librdkafka without idempotence, it
// sends all open ones again on a new connection once the oldest has timed out.
func (r *rush) produceLightly(w *waiter, topic bt.Topic, acks int16, valueBytes int) {
	request := func(step int) *kmsg.ProduceRequest {
		record := bt.Record{Key: fmt.Append(nil, acks, " ", step), Value: make([]byte, valueBytes), Timestamp: bt.Now()}
		req := bt.ProduceRequest(12, acks, topic, bt.Part{Records: bt.NewBatch(record).Encode()})
		req.TimeoutMillis = int32(unbounded.Milliseconds())
		return req
	}

	for open := 0; open < rushSteps; {
		conn, dialed, first := r.dial(), kernel.Now(), open
		r.running.Go(func() {
			for step := first; step < rushSteps; step++ {
				time.Sleep(r.due(step) - kernel.Now())
				if conn.TrySendFrame(bt.FrameOf(request(step), 12, int32(step), conn.ClientID)) != nil {
					return
				}
			}
		})

		for ; open < rushSteps; open++ {
			deadline := max(r.due(open), dialed) + max(timeoutMin, 2*w.bound)
			resp, err := conn.TryReceive(bt.ProduceRequest(12, acks, topic), int32(open), deadline-kernel.Now())
			if err != nil {
				r.find("%s got no answer in time", w.what)
				conn.NetConn.Close()
				break
			}
			r.succeeds(w.what, lab.ProducedPart(resp).ErrorCode)
			w.served(r.due(open))
		}
	}
}

// consume reads a partition from an offset until it has all steps of some light producers, and expects each once.
func (r *rush) consume(who string, topic bt.Topic, offset int64, producers int, onStep func(step int), onAdvance func()) {
	conn, seen := r.dial(), map[string]bool{}
	for len(seen) < producers*rushSteps {
		if kernel.Now() > r.began+rushTime+unbounded/2 {
			r.find("%s got %d of %d records", who, len(seen), producers*rushSteps)
			return
		}
		part := conn.FetchParts(bt.FetchRequest(12, 500, topic, bt.FetchFrom{Offset: offset, BytesMax: unitBytes}))[0]
		records, next, err := bt.Delivered(part, offset)
		r.Check(err)
		if !r.succeeds(who, part.ErrorCode) {
			return
		}
		if next > offset {
			onAdvance()
		}
		offset = next

		for _, record := range records {
			acks, number, light := strings.Cut(string(record.Key), " ")
			if !light {
				continue
			}
			if seen[string(record.Key)] {
				r.find("a record with acks=%s is stored twice", acks)
			}
			seen[string(record.Key)] = true
			step, err := strconv.Atoi(number)
			r.Check(err)
			onStep(step)
		}
	}
}

// committer is the member of a group.
func (r *rush) committer(topic bt.Topic) func() {
	m := r.Controller(r.T, r.front).NewMember(r.T, bt.FreshName("rush"), topic.Name)
	r.conns = append(r.conns, m.Conn)
	m.JoinAlone(r.T)
	w, offset := r.newWaiter("a commit", r.limits.command()), int64(0)
	return func() {
		r.stepwise(w, func() bool {
			offset++
			return r.succeeds("a heartbeat", m.Heartbeat()) && r.succeeds(w.what, m.Commit(9, topic, offset, nil))
		})
	}
}

// worker is the member of a share group, which takes the records of a light producer. stored bounds the way of one into the log.
func (r *rush) worker(topic bt.Topic, stored time.Duration) func() {
	l := &r.limits
	group, member := r.Controller(r.T, r.front).NewQueue(r.T, topic)
	c := r.front.NewShareConsumer(r.T, group, topic)
	r.conns = append(r.conns, member.Conn, c.Conn)

	// The first record waits for the topic of the share groups.
	r.dial().MustProduce(topic, 0, lab.OneRecord())
	r.Await("a share consumer gets a record", func() bool { return strings.Contains(c.Poll(), "#") })
	bt.Want(r.T, "the first acknowledgement", c.AckAll("a"), "ok")

	saved := 2*l.peerHop() + l.committed(min(len(r.Nodes), 3)) // Another node may keep its state.
	w := r.newWaiter("a share consumer", stepTime+stored+2*saved)
	return func() {
		r.stepwise(w, func() bool {
			got := c.Poll(func(q *kmsg.ShareFetchRequest) { q.MaxWaitMillis = int32((stepTime + stored).Milliseconds()) })
			if got == "nothing" && !r.lasts() {
				return true
			}
			if strings.Count(got, "#1") != len(strings.Fields(got)) {
				r.find("%s got %q", w.what, got)
				return false
			}
			acked := c.AckAll("a")
			timedOut := acked == fmt.Sprint("ack!", kerr.RequestTimedOut.Code) && saved > shareWriteTimeout
			if acked != "ok" && !timedOut {
				r.find("%s got %q for its acknowledgement", w.what, acked)
			}
			return true
		})
	}
}

// subscriber gets the messages of a light MQTT publisher.
func (r *rush) subscriber() func() {
	connect := func() *bt.MQTT {
		m := bt.DialMQTT(r.T, checker.MQTTAddr(r.front), packet.V311)
		m.Send(bt.MQTTConnect(packet.Connect{Version: packet.V311, CleanStart: true, ClientID: []byte(bt.FreshName("rush"))})).Expect("20 0000")
		r.conns = append(r.conns, &bt.Conn{NetConn: m.Conn})
		return m
	}
	replicas := r.drawReplicas()
	topic := r.newTopic(1, replicas, nil)
	publisher, subscriber := connect(), connect().Subscribe("$kafka/"+topic.Name+"/#", 1)

	id := uint16(0)
	pass := func() bool {
		id++
		name := fmt.Sprintf("$kafka/%s/%d", topic.Name, id)
		publisher.Publish(packet.Publish{Name: []byte(name), Payload: []byte("v"), QoS: 1, ID: id})
		subscriber.Ack(packet.TypePuback, subscriber.Expect(name+" v q1").ID)
		return true
	}
	pass() // The first message waits for the server's topics and producer ids.

	w := r.newWaiter("an MQTT subscriber", r.limits.committed(replicas)+r.limits.asked())
	return func() { r.stepwise(w, pass) }
}
