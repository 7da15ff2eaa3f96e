package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestClaimSendsNoHistoryToOfflineSessions(t *testing.T) {
	f := own(t)
	f.broker.CreateTopic(t, "commands", 1, nil)
	// A loop that saw the creation and the claim in one step would treat the topic as created with the claim.
	f.restart(f.broker.Stop)
	f.connect(persistent(v3, "device"), newSession).Subscribe("cmd/#", 1).Disconnect()
	online := f.client(v3).Subscribe("cmd/#", 1)
	old := record("cmd/x", "old")
	old.Timestamp -= time.Minute.Milliseconds()
	f.produce("commands", old)
	k, _ := f.kafka("commands")
	resource := kmsg.AlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "commands",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "mqtt.topics", Value: new("cmd/#")}},
	}
	k.Request(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}}, 2)
	f.client(v3).Publish(message("cmd/x", "new", 1))
	online.Expect("cmd/x new q1")
	f.restart(f.broker.Stop)
	f.connect(persistent(v3, "device"), oldSession, "cmd/x new q1")
}

func TestClearedRetainedMessageStaysClearedAfterItsNameMoves(t *testing.T) {
	f := own(t)
	c := f.client(v3)
	for i := range 8 { // the order in which partitions are read again depends on the topics' random ids
		name := fmt.Sprint("r", i)
		c.Publish(retained(name, "old"))
		f.awaitRetainedCopy(name)
		time.Sleep(2 * time.Millisecond) // between partitions, timestamps decide
		f.broker.CreateTopic(t, name, 1, map[string]string{"mqtt.topics": name})
		c.Publish(retained(name, ""))
		bt.Eventually(t, "the tombstone", func() bool { return f.stored("mqtt.retained", name) == "old mqtt.retain=1; null" })
	}
	f.restart(f.broker.Kill)
	f.nothingMore(f.client(v3).Subscribe("#", 0), "a")
	f.equal(f.stored("mqtt.retained", "r7"), "old mqtt.retain=1; null")
}
