package mqtt

import (
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// sessionsLog returns the bytes of the values in mqtt.sessions, and how many amendments are not deleted.
func (f *fixture) sessionsLog() (bytes, amendments int) {
	k, topic := f.kafka("mqtt.sessions")
	live := map[string]bool{}
	for offset, end := int64(0), k.LogEnd(topic, 0); offset < end; {
		for _, r := range k.Records(topic, 0, offset) {
			offset, bytes = r.Offset+1, bytes+len(r.Value)
			if r.Value == nil {
				delete(live, string(r.Key))
			} else if strings.HasPrefix(string(r.Key), "\x00amend") {
				live[string(r.Key)] = true
			}
		}
	}
	return bytes, len(live)
}

func unsubscribeEntity(c *bt.MQTT, i int) {
	c.Send(bt.MQTTFrame(packet.TypeUnsubscribe, packet.AppendField([]byte{0, 1}, entityState(i))...)).Expect("b0 0001")
}

// changeEntities leaves the subscriptions in [2, count) at QoS 0, but that of entity 2 at QoS 1, one packet at a time.
func changeEntities(c *bt.MQTT, count int) {
	for i := range count {
		c.Subscribe(entityState(i), 0)
	}
	unsubscribeEntity(c, 0)
	unsubscribeEntity(c, 2)
	c.Subscribe(entityState(2), 0).Subscribe(entityState(2), 1)
	unsubscribeEntity(c, 1)
}

func (f *fixture) expectEntities(c *bt.MQTT, count int) {
	f.Helper()
	publisher := f.client(v3)
	for _, i := range []int{0, 1, 2, 3, count - 1} {
		publisher.Publish(message(entityState(i), "x", 1))
	}
	c.Ack(packet.TypePuback, c.Expect(entityState(2)+" x q1").ID).Expect(entityState(3)+" x q0", entityState(count-1)+" x q0")
}

func TestSingleSubscribesWriteLinearBytes(t *testing.T) {
	bt.Long(t)
	const count = 600 // saving the whole session each time would take 18 MB
	f := own(t)
	changeEntities(f.connect(persistent(v3, "home"), newSession), count)
	if bytes, _ := f.sessionsLog(); bytes > 5<<20 {
		t.Errorf("mqtt.sessions has %d bytes", bytes)
	}
	f.restart(f.broker.Kill)
	c := f.connect(persistent(v3, "home"), oldSession)
	f.expectEntities(c, count)
	c.Disconnect()
	bt.Eventually(t, "the amendments are deleted", func() bool {
		_, amendments := f.sessionsLog()
		return amendments == 0
	})
}

func TestAmendedSessionSurvivesItsCoordinatorAndItsNode(t *testing.T) {
	bt.Long(t)
	const count = 100
	cluster := startCluster(t, 0)
	second, third := on(t, cluster.Node(2).Broker), on(t, cluster.Node(3).Broker)
	c := third.connect(persistent(v3, "home"), newSession)
	changeEntities(c, count-1)
	cluster.Node(1).Kill(t)
	c.Subscribe(entityState(count-1), 0)
	cluster.Node(1).Restart(t)
	cluster.Node(3).Kill(t)
	second.expectEntities(second.connect(persistent(v3, "home"), oldSession), count)
}
