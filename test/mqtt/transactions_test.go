package mqtt

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// transactor is a Kafka producer whose records go to partition 0.
type transactor struct {
	f      *fixture
	client *kgo.Client
}

func (f *fixture) transactor() transactor {
	// The timeout outlasts the tests' patience, so that nothing passes because the broker has aborted the transaction.
	client, err := kgo.NewClient(kgo.SeedBrokers(f.broker.Addr), kgo.TransactionalID("t"), kgo.TransactionTimeout(2*bt.Patience),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(client.Close)
	return transactor{f, client}
}

// begin opens a transaction with one record, which has the retain flag.
func (x transactor) begin(topic, key, value string) {
	x.f.Helper()
	x.f.equal(x.client.BeginTransaction(), nil)
	r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
	r.Headers = []kgo.RecordHeader{{Key: "mqtt.retain", Value: []byte("1")}}
	x.f.equal(x.client.ProduceSync(x.f.Context(), r).FirstErr(), nil)
}

func (x transactor) end(how kgo.TransactionEndTry) {
	x.f.Helper()
	x.f.equal(x.client.EndTransaction(x.f.Context(), how), nil)
}

func TestSubscribersSeeOnlyCommittedRecords(t *testing.T) {
	f := own(t)
	f.connect(persistent(v3, "away"), newSession).Subscribe("a", 1).Disconnect()
	live, viaKafka := f.client(v3).Subscribe("a", 0), f.client(v3).Subscribe("$kafka/mqtt/#", 0)
	member := f.client(v3).Subscribe("$share/g/a", 0)
	x := f.transactor()
	x.begin("mqtt", "a", "committed")
	x.end(kgo.TryCommit)
	live.Expect("a committed q0")

	// Nothing that is acknowledged waits for the open transaction.
	x.begin("mqtt", "a", "aborted")
	f.client(v3).Publish(message("a", "behind", 1))
	f.connect(persistent(v3, "publisher"), newSession).Publish(message("b", "x", 2))
	returned, late := f.connect(persistent(v3, "away"), oldSession, "a committed q1"), f.client(v3).Subscribe("a", 0)
	live.Ping()
	returned.Ping()
	late.Ping()

	x.end(kgo.TryAbort)
	late.Expect("a committed q0 retain")
	f.client(v3).Publish(message("a", "end", 1))
	late.Expect("a end q0")
	live.Expect("a behind q0", "a end q0")
	returned.Expect("a behind q1", "a end q1")
	member.Expect("a committed q0", "a behind q0", "a end q0")
	viaKafka.Expect("$kafka/mqtt/a committed q0", "$kafka/mqtt/a behind q0", "$kafka/mqtt/b x q0", "$kafka/mqtt/a end q0")

	f.restart(f.broker.Kill)
	f.client(v3).Subscribe("a", 0).Expect("a committed q0 retain")
}

func TestClientIsServedWhileItsRetainedMessagesWaitForATransaction(t *testing.T) {
	f := own(t)
	f.client(v3).Publish(retained("a", "kept")).Publish(retained("b", "kept"))
	x := f.transactor()
	x.begin("mqtt", "a", "committed")
	stays, leaves, repeats := f.client(v3).Subscribe("a", 0), f.client(v3).Subscribe("a", 0), f.client(v3).Subscribe("a", 0)
	stays.Ping()
	stays.Publish(message("elsewhere", "x", 1))
	leaves.Send(bt.MQTTFrame(packet.TypeUnsubscribe, packet.AppendField([]byte{0, 1}, "a")...)).Expect("b0 0001")
	leaves.Subscribe("b", 0)
	repeats.Subscribe("a", 0)

	x.end(kgo.TryCommit)
	stays.Expect("a committed q0 retain")
	leaves.Expect("b kept q0 retain")
	repeats.Expect("a committed q0 retain")
	f.nothingMore(leaves, "b")
	f.nothingMore(stays, "a")
	repeats.Expect("a end q0")
}

func TestOpenTransactionHoldsUpNoSubscriberOfAnotherTopic(t *testing.T) {
	f := own(t)
	f.createTable()
	old := f.client(v3).Publish(retained("a", "kept")).Subscribe("b", 0)
	x := f.transactor()
	x.begin("table", "n/1", "committed")
	x.end(kgo.TryCommit)
	x.begin("table", "n/1", "aborted")

	waiting := f.client(v3).Subscribe("n/1", 0)
	f.client(v3).Subscribe("a", 0).Expect("a kept q0 retain")
	old.Subscribe("a", 0).Expect("a kept q0 retain")
	f.nothingMore(old, "b")
	x.end(kgo.TryAbort)
	waiting.Expect("n/1 committed q0 retain")
	f.nothingMore(waiting, "n/1")
}
