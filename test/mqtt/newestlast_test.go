package mqtt

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// noQueues leaves all messages of offline sessions in the log, to be scanned for on their return.
const noQueues = "millrace.mqtt.queue.messages.max=0"

// queueSettings runs a test once without offline queues and once with the default ones.
var queueSettings = []string{noQueues, "millrace.net.loops=2"}

func TestQ51ReturningSessionEndsOnTheRetainedState(t *testing.T) {
	for _, setting := range queueSettings {
		t.Run(setting, func(t *testing.T) {
			f, device := own(t, setting), persistent(v3, "device")
			f.connect(device, newSession).Subscribe("bridge/state", 1).Disconnect()
			_, topic := f.kafka("mqtt")
			produceNamed(t, f.broker, topic, 100_000, numbered("unrelated/"))
			online := retained("bridge/state", "Online")
			online.QoS = 0
			f.client(v3).Publish(retained("bridge/state", "Offline"), online)
			c := bt.DialMQTT(t, f.addr, v3).Send(append(bt.MQTTConnect(device), bt.MQTTSubscribe(v3, "bridge/state", 1)...))
			var got []string
			for len(got) < 2 {
				if p := c.Next(); p.Name != nil {
					got = append(got, p.String())
				}
			}
			f.equal(got, "[bridge/state Offline q1 bridge/state Online q0 retain]")
			f.nothingMore(c, "bridge/state")
		})
	}
}

func (f *fixture) growTo(partitions int32) {
	time.Sleep(2 * time.Millisecond) // between partitions, timestamps decide
	k, _ := f.kafka("mqtt")
	grow := &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000}
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "mqtt", Count: partitions}}
	f.equal(k.Request(grow, 1).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, 0)
}

const movedNames = 100

// publishRound gives each name the number of a round, several times.
func (f *fixture) publishRound(round, times int) {
	var raw []byte
	for i := range movedNames {
		raw = new(message(fmt.Sprint("n/", i), fmt.Sprint(round), 1)).Append(raw, v3)
	}
	c := f.client(v3).Send(bytes.Repeat(raw, times))
	for range times * movedNames {
		c.Expect("40 0001")
	}
}

func (f *fixture) expectRounds(c *bt.MQTT, last map[string]string, count int) {
	f.Helper()
	for range count {
		p := c.Expect("n/*")
		if name, round := string(p.Name), string(p.Payload); round < last[name] {
			f.Fatalf("%s: round %s follows round %s", name, round, last[name])
		} else {
			last[name] = round
		}
		c.Ack(packet.TypePuback, p.ID)
	}
}

func narrow(p packet.Connect) packet.Connect {
	p.Properties = p.Properties.WithNumber(packet.ReceiveMaximum, 1)
	return p
}

// Of two subscribers on two loops, one has no other reader beside it that follows the log for it.
func TestMergeIncludesWhatWasPublishedWhileNobodyTailed(t *testing.T) {
	f := own(t, "millrace.net.loops=2")
	var slow []*bt.MQTT
	for _, id := range []string{"a", "b"} {
		slow = append(slow, f.connect(narrow(persistent(v5, id)), newSession).Subscribe("n/#", 1))
	}

	f.publishRound(0, 4)
	for _, c := range slow {
		f.expectRounds(c, map[string]string{}, 10)
	}
	f.publishRound(0, 1)
	f.growTo(2)
	f.publishRound(1, 1)

	for _, c := range slow {
		f.expectRounds(c, map[string]string{}, 6*movedNames-10)
	}
}

func TestBacklogKeepsItsOrderWhenNamesMove(t *testing.T) {
	for _, setting := range queueSettings {
		t.Run(setting, func(t *testing.T) {
			f, away := own(t, setting), narrow(persistent(v5, "away"))
			f.connect(away, newSession).Subscribe("n/#", 1).Disconnect()
			slow := f.connect(narrow(persistent(v5, "slow")), newSession).Subscribe("n/#", 1)
			for round := range 3 {
				f.publishRound(round, 5)
				f.growTo(int32(round + 2))
			}
			f.broker.CreateTopic(t, "claiming", 2, map[string]string{"mqtt.topics": "n/#"})
			f.publishRound(3, 5)
			f.expectRounds(slow, map[string]string{}, 20*movedNames)

			c, last := f.connect(away, oldSession), map[string]string{}
			f.expectRounds(c, last, 10)
			c.Expect("n/*")
			c.Disconnect() // in the middle of the merge
			c = f.connect(away, oldSession)
			f.expectRounds(c, last, 20*movedNames-10)
			f.nothingMore(c, "n/end")
		})
	}
}
