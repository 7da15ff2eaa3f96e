package protocol

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

// franz-go fetches ahead while the application works, so a worker that dies holds more than the records that it has seen.
func TestW53FranzGoWorkerDiesOnPoison(t *testing.T) {
	bt.Long(t)
	const partitions, records = 3, 12
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, partitions, nil)
	group, member := b.NewQueue(t, topic)
	for p := range int32(partitions) {
		member.MustProduce(topic, p, bt.Numbered(0, records))
	}
	member.Leave()
	finished := func() bool {
		for p := range int32(partitions) {
			if member.ShareOffset(group, topic.Name, p) != fmt.Sprint("start ", records, " lag 0") {
				return false
			}
		}
		return true
	}
	for began := time.Now(); !finished(); {
		if time.Since(began) > bt.Patience {
			t.Fatal("the queue is not finished")
		}
		workUntilPoison(t, b.Addr, group, topic.Name, finished)
	}
	bt.Want(t, "records given up", b.Metric(t, `millrace_share_archived_total{cause="limit"}`), 1)
}

// workUntilPoison accepts records until it polls offset 6 of partition 0. Then its connections break, as those of a killed process do.
func workUntilPoison(t *testing.T, address, group, topic string, finished func() bool) {
	alive, kill := context.WithTimeout(t.Context(), bt.Patience)
	dial := func(_ context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(alive, network, host)
		if err == nil {
			context.AfterFunc(alive, func() { conn.Close() })
		}
		return conn, err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.Dialer(dial),
		kgo.WithContext(alive), kgo.FetchMaxWait(100*time.Millisecond))
	bt.Want(t, "new client", err, nil)
	defer client.Close()
	defer kill()
	for alive.Err() == nil && !finished() {
		poll, cancel := context.WithTimeout(alive, 100*time.Millisecond)
		polled := client.PollFetches(poll).Records()
		cancel()
		if slices.ContainsFunc(polled, func(r *kgo.Record) bool { return r.Partition == 0 && r.Offset == 6 }) {
			time.Sleep(50 * time.Millisecond) // the work, during which the client fetches ahead
			return
		}
	}
}
