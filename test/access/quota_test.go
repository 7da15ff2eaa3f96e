package access

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// slowWindows keeps a client over its quota however slowly the test runs: a rate of 1 allows a burst of 10,000.
var slowWindows = []string{"quota.window.size.seconds=1000", "controller.quota.window.size.seconds=1000"}

func (f *fixture) quota(user, clientID *string, key string, value float64) {
	entry := kmsg.AlterClientQuotasRequestEntry{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: user}},
		Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}}
	if clientID != nil {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: "client-id", Name: clientID})
	}
	f.codes(f.root.Request(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}, 1), 0)
}

func TestS55S57ProducerQuotasByUser(t *testing.T) {
	f := start(t, slowWindows...)
	topic := f.topic("t")
	f.only("write topic t User:*")
	produce := func(user, clientID string, bytes int, throttled bool) *brokertest.Conn {
		t.Helper()
		c := f.as(user)
		c.ClientID = &clientID
		resp := c.Request(brokertest.ProduceRequest(9, 1, topic, brokertest.Part{Records: batch(bytes)}), 9).(*kmsg.ProduceResponse)
		f.equal(resp.ThrottleMillis > 0, throttled)
		return c
	}
	f.quota(new("alice"), nil, "producer_byte_rate", 10)
	f.quota(new("alice"), new("fast"), "producer_byte_rate", 1e6)
	f.quota(nil, nil, "producer_byte_rate", 1)
	produce("alice", "a", 60_000, false)
	muted := produce("alice", "a", 60_000, true)
	muted.Send(new(kmsg.MetadataRequest), 9)
	produce("alice", "b", 1, true)
	produce("alice", "fast", 200_000, false)
	produce("admin", "a", 20_000, true)
	produce("bob", "a", 1, false) // the default is for each user, not for all together
	_, err := muted.ReadFrame(20 * time.Millisecond)
	f.equal(errors.Is(err, os.ErrDeadlineExceeded), true)
}

func TestS56S58ConsumerAndMutationQuotasByUser(t *testing.T) {
	f := start(t, slowWindows...)
	topic := f.topic("t")
	f.only("all topic * User:*")
	for range 10 {
		f.root.Produce(topic, 0, batch(4000))
	}
	f.quota(new("alice"), nil, "consumer_byte_rate", 1)
	n := len(f.as("alice").Fetch(topic, 0, 0).RecordBatches)
	f.equal(n > 0 && n <= 10_000, true)
	f.as("alice").Fetch(topic, 0, 0)
	over := minimal(f.as("alice"), 1, 11, topic).(*kmsg.FetchResponse)
	f.equal(over.ThrottleMillis > 0 && len(over.Topics) == 0, true)
	f.equal(len(f.as("bob").Fetch(topic, 0, 0).RecordBatches) > 40_000, true)

	f.quota(new("alice"), nil, "controller_mutation_rate", 0.001)
	for i, step := range []struct{ version, code int16 }{{7, 0}, {7, 0}, {7, 0}, {7, 89}, {5, 0}} {
		resp := f.as("alice").Request(brokertest.CreateTopicsRequest(false, brokertest.NewTopicSpec(fmt.Sprint(i), 5, nil)), step.version)
		f.codes(resp, step.code)
		f.equal(i < 3 || resp.(*kmsg.CreateTopicsResponse).ThrottleMillis > 0, true)
	}
	f.codes(f.as("bob").Request(createTopics("bobs"), 7), 0)
}

func TestS55OldClientsAreChargedWhatIsOnTheWire(t *testing.T) {
	f := start(t, slowWindows...)
	topic := f.topic("t")
	f.only("all topic t User:alice")
	f.quota(new("alice"), nil, "producer_byte_rate", 1)
	f.quota(new("alice"), nil, "consumer_byte_rate", 1)
	empty := brokertest.Part{Records: brokertest.MessageSet(brokertest.Messages(1, brokertest.Now(), make([]string, 400)...)...)}
	f.codes(f.as("bob").Request(brokertest.ProduceRequest(2, 1, topic, empty), 2), 29)
	resp := f.as("alice").Request(brokertest.ProduceRequest(2, 1, topic, empty), 2).(*kmsg.ProduceResponse)
	f.equal(resp.Topics[0].Partitions[0].ErrorCode == 0 && resp.ThrottleMillis > 0, true) // 13.6 kB, which are 3 kB as a batch
	fetch := func() *kmsg.FetchResponse {
		return f.as("alice").Request(brokertest.FetchRequest(2, 0, topic, brokertest.FetchFrom{}), 2).(*kmsg.FetchResponse)
	}
	n := len(fetch().Topics[0].Partitions[0].RecordBatches)
	f.equal(n > 9000 && n <= 10_000, true)
	f.equal(fetch().ThrottleMillis > 0, true)
}
