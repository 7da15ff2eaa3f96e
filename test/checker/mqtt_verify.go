package checker

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/mqtt/packet"
	"millrace/test/brokertest"
)

// MQTTLog is the topic as a Kafka client reads it after the last fault.
type MQTTLog struct {
	Slots    map[RecordID]LogSlot // the first occurrence of each message
	copies   map[RecordID]uint32
	Retained map[string]RecordID
}

// VerifyDeliveries ends the load, and checks the log against the acknowledgements and every inbox against the log.
func (w *MQTTLoad) VerifyDeliveries() *MQTTLog {
	var ends []RecordID
	for _, s := range w.Sources {
		ends = append(ends, s.stop())
	}
	for i, s := range w.Sources {
		w.Await(fmt.Sprintf("all messages of publisher %d are acknowledged", i), func() bool { return s.acked.Load() == ends[i].Number })
	}
	log := w.readLog()
	for i, id := range ends {
		if s := w.Sources[i]; s.ticks {
			if stored := log.copies[s.tick()]; stored != id.Number {
				w.Report("not exactly once", "%d equal messages were acknowledged, and %d are stored", id.Number, stored)
			}
			continue
		}
		for id.Number = range id.Number {
			if _, ok := log.Slots[id]; !ok {
				w.Report("lost", "%+v was acknowledged", id)
			}
		}
	}
	w.FailOnAnomaly()
	deadline := time.Now().Add(brokertest.Patience)
	for _, in := range w.inboxes {
		for in.distinct() < len(log.Slots) && time.Now().Before(deadline) {
			time.Sleep(10 * time.Millisecond)
		}
	}
	w.Close()
	for _, in := range w.inboxes {
		w.verifyInbox(in, log)
	}
	w.FailOnAnomaly()
	return log
}

// readLog marks the end of each partition with a record that no subscriber counts, and reads up to there.
func (w *MQTTLoad) readLog() *MQTTLog {
	ctx, cancel := context.WithTimeout(w.Lab.T.Context(), brokertest.Patience)
	defer cancel()
	client := w.Client(kgo.ConsumeTopics("mqtt"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(time.Second/4))
	for p := range int32(MQTTPartitions) {
		expired := []kgo.RecordHeader{{Key: "mqtt.expires-at", Value: []byte("1")}}
		w.Lab.Check(client.ProduceSync(ctx, &kgo.Record{Topic: "mqtt", Partition: p, Headers: expired}).FirstErr())
	}
	log := &MQTTLog{map[RecordID]LogSlot{}, map[RecordID]uint32{}, map[string]RecordID{}}
	var last [MQTTPartitions][256]uint32 // by publisher
	for open := MQTTPartitions; open > 0; w.Lab.Check(ctx.Err()) {
		for r := range client.PollFetches(ctx).RecordsAll() {
			if r.Key == nil {
				open--
				continue
			}
			id, at := w.decode(r.Value), LogSlot{r.Partition, r.Offset}
			log.copies[id]++
			if len(r.Headers) > 0 {
				log.Retained[string(r.Key)] = id
			}
			if first, repeated := log.Slots[id]; !repeated {
				if previous := last[r.Partition][id.Producer]; id.Number < previous {
					w.Report("stored out of order", "%+v at %+v follows number %d", id, at, previous)
				}
				log.Slots[id], last[r.Partition][id.Producer] = at, id.Number
			} else if id.Guarantee == ExactlyOnce {
				w.Report("stored twice", "%+v at %+v and %+v, received %s", id, first, at, r.Timestamp.Format(time.StampMilli))
			}
		}
	}
	return log
}

func (w *MQTTLoad) verifyInbox(in *mqttInbox, log *MQTTLog) {
	var last [MQTTPartitions]int64
	for _, id := range in.firsts {
		at, stored := log.Slots[id]
		switch {
		case !stored:
			w.Report("delivered but not stored", "%s got %+v", in.name, id)
			continue
		case in.ordered && at.Offset < last[at.Partition]:
			w.Report("delivered out of order", "%s got %+v after offset %d", in.name, at, last[at.Partition])
		case in.once && id.Guarantee == ExactlyOnce && in.counts[id] > 1:
			w.Report("delivered twice", "%s got %+v at %+v %d times", in.name, id, at, in.counts[id])
		}
		last[at.Partition] = at.Offset
	}
	for id, at := range log.Slots {
		if in.counts[id] == 0 {
			w.Report("not delivered", "%s lacks %+v at %+v", in.name, id, at)
		}
	}
}

// VerifyRetained checks that a new subscriber gets the log's last retained message of each name, and nothing else.
func (w *MQTTLoad) VerifyRetained(log *MQTTLog) {
	var got map[string]RecordID
	w.Await("a new subscriber gets the retained messages", func() bool {
		got = w.readRetained()
		return got != nil
	})
	names := maps.Clone(got)
	maps.Copy(names, log.Retained)
	for name := range names {
		if got[name] != log.Retained[name] {
			w.Report("wrong retained message", "%s has %+v, and the log %+v", name, got[name], log.Retained[name])
		}
	}
	w.FailOnAnomaly()
}

// readRetained returns nil if it is disconnected. Live messages follow the retained ones, so one of them marks the end.
func (w *MQTTLoad) readRetained() map[string]RecordID {
	c := brokertest.DialMQTT(w.Lab.T, MQTTAddr(w.Lab.Nodes[0]), packet.V311)
	defer c.Close()
	end := packet.Publish{Name: []byte("load/" + brokertest.FreshName("end"))}
	hello := append(brokertest.MQTTConnect(packet.Connect{Version: c.Version, CleanStart: true}),
		brokertest.MQTTSubscribe(c.Version, "load/#", 0)...)
	c.Send(end.Append(hello, c.Version))
	got := map[string]RecordID{}
	for p := c.Next(); string(p.Name) != string(end.Name); p = c.Next() {
		if p.First == 0 {
			return nil
		} else if p.Retain {
			got[string(p.Name)] = w.decode(p.Payload)
		}
	}
	return got
}
