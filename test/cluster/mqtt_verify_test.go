package cluster

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/mqtt/packet"
	"millrace/test/brokertest"
)

// mqttLog is the topic as a Kafka client reads it after the last fault.
type mqttLog struct {
	slots    map[recordID]logSlot // the first occurrence of each message
	copies   map[recordID]uint32
	retained map[string]recordID
}

// verifyDeliveries ends the load, and checks the log against the acknowledgements and every inbox against the log.
func (w *mqttLoad) verifyDeliveries() *mqttLog {
	var ends []recordID
	for _, s := range w.sources {
		ends = append(ends, s.stop())
	}
	for i, s := range w.sources {
		w.await(fmt.Sprintf("all messages of publisher %d are acknowledged", i), func() bool { return s.acked.Load() == ends[i].Number })
	}
	log := w.readLog()
	for i, id := range ends {
		if s := w.sources[i]; s.ticks {
			if stored := log.copies[s.tick()]; stored != id.Number {
				w.report("not exactly once", "%d equal messages were acknowledged, and %d are stored", id.Number, stored)
			}
			continue
		}
		for id.Number = range id.Number {
			if _, ok := log.slots[id]; !ok {
				w.report("lost", "%+v was acknowledged", id)
			}
		}
	}
	w.failOnAnomaly()
	deadline := time.Now().Add(brokertest.Patience)
	for _, in := range w.inboxes {
		for in.distinct() < len(log.slots) && time.Now().Before(deadline) {
			time.Sleep(10 * time.Millisecond)
		}
	}
	w.close()
	for _, in := range w.inboxes {
		w.verifyInbox(in, log)
	}
	w.failOnAnomaly()
	return log
}

// readLog marks the end of each partition with a record that no subscriber counts, and reads up to there.
func (w *mqttLoad) readLog() *mqttLog {
	ctx, cancel := context.WithTimeout(w.l.t.Context(), brokertest.Patience)
	defer cancel()
	client := w.client(kgo.ConsumeTopics("mqtt"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(time.Second/4))
	for p := range int32(mqttPartitions) {
		expired := []kgo.RecordHeader{{Key: "mqtt.expires-at", Value: []byte("1")}}
		w.l.check(client.ProduceSync(ctx, &kgo.Record{Topic: "mqtt", Partition: p, Headers: expired}).FirstErr())
	}
	log := &mqttLog{map[recordID]logSlot{}, map[recordID]uint32{}, map[string]recordID{}}
	var last [mqttPartitions][256]uint32 // by publisher
	for open := mqttPartitions; open > 0; w.l.check(ctx.Err()) {
		for r := range client.PollFetches(ctx).RecordsAll() {
			if r.Key == nil {
				open--
				continue
			}
			id, at := w.decode(r.Value), logSlot{r.Partition, r.Offset}
			log.copies[id]++
			if len(r.Headers) > 0 {
				log.retained[string(r.Key)] = id
			}
			if first, repeated := log.slots[id]; !repeated {
				if previous := last[r.Partition][id.Producer]; id.Number < previous {
					w.report("stored out of order", "%+v at %+v follows number %d", id, at, previous)
				}
				log.slots[id], last[r.Partition][id.Producer] = at, id.Number
			} else if id.Guarantee == exactlyOnce {
				w.report("stored twice", "%+v at %+v and %+v, received %s", id, first, at, r.Timestamp.Format(time.StampMilli))
			}
		}
	}
	return log
}

func (w *mqttLoad) verifyInbox(in *mqttInbox, log *mqttLog) {
	var last [mqttPartitions]int64
	for _, id := range in.firsts {
		at, stored := log.slots[id]
		switch {
		case !stored:
			w.report("delivered but not stored", "%s got %+v", in.name, id)
			continue
		case in.ordered && at.offset < last[at.partition]:
			w.report("delivered out of order", "%s got %+v after offset %d", in.name, at, last[at.partition])
		case in.once && id.Guarantee == exactlyOnce && in.counts[id] > 1:
			w.report("delivered twice", "%s got %+v at %+v %d times", in.name, id, at, in.counts[id])
		}
		last[at.partition] = at.offset
	}
	for id, at := range log.slots {
		if in.counts[id] == 0 {
			w.report("not delivered", "%s lacks %+v at %+v", in.name, id, at)
		}
	}
}

// verifyRetained checks that a new subscriber gets the log's last retained message of each name, and nothing else.
func (w *mqttLoad) verifyRetained(log *mqttLog) {
	var got map[string]recordID
	w.await("a new subscriber gets the retained messages", func() bool {
		got = w.readRetained()
		return got != nil
	})
	names := maps.Clone(got)
	maps.Copy(names, log.retained)
	for name := range names {
		if got[name] != log.retained[name] {
			w.report("wrong retained message", "%s has %+v, and the log %+v", name, got[name], log.retained[name])
		}
	}
	w.failOnAnomaly()
}

// readRetained returns nil if it is disconnected. Live messages follow the retained ones, so one of them marks the end.
func (w *mqttLoad) readRetained() map[string]recordID {
	c := brokertest.DialMQTT(w.l.t, mqttAddr(w.l.Nodes[0]), packet.V311)
	defer c.Close()
	end := packet.Publish{Name: []byte("load/" + brokertest.FreshName("end"))}
	hello := append(brokertest.MQTTConnect(packet.Connect{Version: c.Version, CleanStart: true}),
		brokertest.MQTTSubscribe(c.Version, "load/#", 0)...)
	c.Send(end.Append(hello, c.Version))
	got := map[string]recordID{}
	for p := c.Next(); string(p.Name) != string(end.Name); p = c.Next() {
		if p.First == 0 {
			return nil
		} else if p.Retain {
			got[string(p.Name)] = w.decode(p.Payload)
		}
	}
	return got
}
