package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// awaitCopies waits until mqtt.sessions has that many copies of messages.
func (f *fixture) awaitCopies(count int) {
	f.Helper()
	k, topic := f.kafka("mqtt.sessions")
	copies, offset := map[string]bool{}, int64(0)
	bt.Eventually(f, fmt.Sprint(count, " copies"), func() bool {
		for end := k.LogEnd(topic, 0); offset < end; {
			for _, r := range k.Records(topic, 0, offset) {
				offset = r.Offset + 1
				if r.Value == nil {
					delete(copies, string(r.Key))
				} else if strings.HasPrefix(string(r.Key), "\x00copy") {
					copies[string(r.Key)] = true
				}
			}
		}
		return len(copies) == count
	})
}

// emptyLog deletes all records of the topic mqtt, once the coordinator has read them. It keeps the marker message that proves
// this, because sessions on other loops may not have read it yet.
func (f *fixture) emptyLog() {
	k, topic := f.kafka("mqtt")
	end := k.LogEnd(topic, 0)
	f.client(v3).Publish(retained("mark", "x")).Subscribe("mark", 1).Expect("mark x*")
	f.deleteRecords("mqtt", end)
}

func TestQ52OthersTrafficDoesNotPushOutAQueuedMessage(t *testing.T) {
	f := smallRetention(t)
	device, idle := persistent(v5, "device"), persistent(v3, "idle")
	f.connect(device, newSession).Subscribe("+/dev7/cmd", 1, none.WithNumber(packet.SubscriptionID, 9)...).Disconnect()
	f.connect(idle, newSession).Subscribe("idle", 1).Disconnect()
	f.client(v5).Publish(message("site/dev7/cmd", "open", 1, user("k", "v")...))
	f.pushOut()
	f.restart(f.broker.Stop)
	f.nothingMore(f.connect(idle, oldSession), "idle")
	f.nothingMore(f.connect(device, oldSession, "site/dev7/cmd open q1 0b:9 k=v"), "site/dev7/cmd")
}

func TestStopRightAfterTheStartKeepsAQueue(t *testing.T) {
	f, device := own(t), persistent(v3, "device")
	f.connect(device, newSession).Subscribe("cmd", 1).Disconnect()
	f.client(v3).Publish(message("cmd", "x", 1))
	f.awaitCopies(1)
	f.emptyLog()
	f.restart(f.broker.Stop)
	f.connect(device, oldSession, "cmd x q1")
}

func TestSessionsShareACopyUntilAllHaveAcknowledgedIt(t *testing.T) {
	f := own(t)
	a, b, c := persistent(v3, "a"), persistent(v3, "b"), persistent(v3, "c")
	f.connect(a, newSession).Subscribe("cmd", 1).Disconnect()
	f.connect(b, newSession).Subscribe("$kafka/mqtt/cmd", 2).Disconnect()
	unacknowledged := f.connect(c, newSession).Subscribe("cmd", 1)
	f.client(v3).Publish(message("cmd", "x", 2))
	unacknowledged.Expect("cmd x q1")
	unacknowledged.Disconnect()
	awaitAdmin(t, f.broker, "/metrics", "offline_queued_bytes 378\n") // one copy with three holders
	f.awaitCopies(1)
	f.emptyLog()
	f.restart(f.broker.Stop)

	first := f.connect(a, oldSession)
	first.Ack(packet.TypePuback, first.Expect("cmd x q1").ID).Disconnect()
	f.connect(b, oldSession, "$kafka/mqtt/cmd x q2").Disconnect()
	f.connect(c, oldSession, "cmd x q1 dup").Ack(packet.TypePuback, 1).Disconnect()
	f.connect(a, oldSession) // an acknowledgement is stored after the close, but before the next CONNACK
	f.connect(c, oldSession)
	f.restart(f.broker.Kill)
	f.connect(b, oldSession, "$kafka/mqtt/cmd x q2 dup").Disconnect()
	f.awaitCopies(1)
	b.CleanStart = true
	f.connect(b, newSession)
	f.awaitCopies(0)
}

func TestSessionEndsOnlyIfRetentionTakesWhatItsQueueHadNoRoomFor(t *testing.T) {
	for _, limit := range []string{"millrace.mqtt.queue.messages.max=5", "millrace.mqtt.queue.bytes.max=12800"} {
		t.Run(limit, func(t *testing.T) {
			f, within, early, late := own(t, limit), persistent(v3, "within"), persistent(v3, "early"), persistent(v3, "late")
			f.connect(within, newSession).Subscribe("few", 1).Disconnect()
			f.connect(early, newSession).Subscribe("many", 1).Disconnect()
			f.connect(late, newSession).Subscribe("many", 1).Disconnect()
			c := f.client(v3)
			f.publishRange(c, "few", 0, 3)
			f.publishRange(c, "many", 0, 20)
			f.expectRange(f.connect(early, oldSession), "many", 0, 20)
			f.awaitCopies(5 + 3)
			f.emptyLog()
			f.expectRange(f.connect(within, oldSession), "few", 0, 3)
			f.connect(late, newSession).Ping()
			f.equal(metric(t, f.broker, "millrace_mqtt_abandoned_sessions_total"), 1)
			bt.Eventually(t, "the log names the client", func() bool { return strings.Contains(f.broker.Log(), `"client_id":"late"`) })
			setting, _, _ := strings.Cut(limit, "=")
			f.equal(strings.Contains(f.broker.Log(), "raise the topic's retention or "+setting+`"`), true)
		})
	}
}

func TestQ53ConnectedSessionLearnsThatRetentionOvertookIt(t *testing.T) {
	f, slow := own(t, noQueues), narrow(persistent(v5, "slow"))
	c := f.connect(slow, newSession).Subscribe("a", 1)
	f.publishRange(f.client(v3), "a", 0, 10)
	awaitAdmin(t, f.broker, "/metrics", "mqtt_queued_messages 10\n")
	f.deleteRecords("mqtt", 7)
	f.expectRange(c, "a", 0, 1)
	for c.Expect("*").First != packet.TypeDisconnect {
	}
	f.connect(slow, newSession)
}

func TestQueuedMessageSurvivesRetentionAndTheCoordinator(t *testing.T) {
	cluster := startCluster(t, 0)
	third, device := on(t, cluster.Node(3).Broker), persistent(v5, "device")
	third.connect(device, newSession).Subscribe("cmd", 1).Disconnect()
	third.publishRange(third.client(v3), "cmd", 0, 3)
	first := on(t, cluster.Node(1).Broker)
	first.awaitCopies(3)
	first.emptyLog()
	bt.Eventually(t, "a checkpoint at the end of mqtt", func() bool {
		tails := first.consume("mqtt.sessions", 0, "\x00tails")
		return len(tails) > 0 && strings.Contains(string(tails[len(tails)-1].Value[18:]), "\x00\x08") // partition 0, offset 4
	})
	cluster.Node(1).Kill(t)
	back := third.connect(device, oldSession)
	third.expectRange(back, "cmd", 0, 3)
	third.nothingMore(back, "cmd")
}
