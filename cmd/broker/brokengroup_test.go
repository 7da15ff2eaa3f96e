package broker

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/offline"
	"millrace/kafka/group/consumer"
	"millrace/meta/config"
)

func TestConsumerResumesAfterItsGroupIsSetAside(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	settings, err := config.ParseBroker(config.Settings{
		"log.dirs": {Value: t.TempDir()}, "listeners": {Value: "PLAINTEXT://127.0.0.1:0"}, "millrace.admin.listen": {},
		"group.consumer.min.session.timeout.ms": {Value: "1000"}, "group.consumer.session.timeout.ms": {Value: "1000"},
		"group.consumer.min.heartbeat.interval.ms": {Value: "50"}, "group.consumer.heartbeat.interval.ms": {Value: "50"},
		"group.consumer.assignment.interval.ms": {Value: "0"},
	})
	check(err)
	b, log := start(t, settings)
	defer stop(t, b)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	lost := make(chan struct{}, 100)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addresses()[0]), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ServerSideBalancer(), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.FetchMaxWait(50*time.Millisecond),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { lost <- struct{}{} }))
	check(err)
	defer client.Close()
	relay := func(value string) {
		t.Helper()
		check(client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		for ; ; check(ctx.Err()) {
			if records := client.PollFetches(ctx).Records(); len(records) > 0 && string(records[len(records)-1].Value) == value {
				return
			}
		}
	}
	relay("before")

	// The group is deleted from the store without the coordinator's knowledge, so the store refuses the rebalance that a new
	// member causes.
	for i := 0; !strings.Contains(log.String(), "group set aside"); i++ {
		_, err = b.meta.Propose(ctx, offline.GroupMachine, groupStep(consumer.DeleteGroup{}))
		check(err)
		_, err = client.Request(ctx, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: strconv.Itoa(i),
			SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
		check(err)
	}
	select {
	case <-lost:
	case <-ctx.Done():
		t.Fatal("the member kept its partition")
	}
	relay("after")
	check(b.Healthy())
}
