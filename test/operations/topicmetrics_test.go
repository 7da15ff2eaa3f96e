package operations

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/admin"
	bt "millrace/test/brokertest"
)

// sumSeries counts and adds up the series of a scrape that begin with "millrace_" and prefix.
func sumSeries(scrape, prefix string) (count, sum int) {
	for line := range strings.Lines(scrape) {
		if strings.HasPrefix(line, "millrace_"+prefix) {
			value, _ := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			count, sum = count+1, sum+int(value)
		}
	}
	return count, sum
}

func wantSums(t *testing.T, scrape string, sums map[string]int) {
	t.Helper()
	for prefix, want := range sums {
		if count, sum := sumSeries(scrape, prefix); count == 0 || sum != want {
			t.Errorf("%s: %d series add up to %d, want %d", prefix, count, sum, want)
		}
	}
}

func TestM26TopicTraffic(t *testing.T) {
	b := startWithPage(t, nil)
	topic, c := b.CreateTopic(t, "orders", 2, map[string]string{"max.message.bytes": "1000"}), bt.Dial(t, b.Addr)
	plain, packed := bt.BatchOf("a", "b"), bt.BatchOf(strings.Repeat("c", 900)).Compressed(1)
	c.MustProduce(topic, 0, plain)
	c.MustProduce(topic, 1, packed)
	bt.Want(t, "a large batch", c.Produce(topic, 0, bt.BatchOf(strings.Repeat("d", 2000)).Encode()).ErrorCode, bt.ErrMessageTooLarge)
	out := len(c.Fetch(topic, 0, 0).RecordBatches)
	group, _ := b.NewQueue(t, topic)
	queue := b.NewShareConsumer(t, group, topic)
	bt.Want(t, "the queue's records", queue.Take(), "0-1#1")
	out += len(queue.Last.Topics[0].Partitions[0].Records)
	scrape := b.Metrics(t)
	wantSums(t, scrape, map[string]int{
		`topic_in_bytes_total{topic="orders"}`:                   len(plain.Encode()) + len(packed.Encode()),
		`topic_in_records_total{topic="orders"}`:                 3,
		`topic_in_batches_total{topic="orders"}`:                 2,
		`topic_refused_batches_total{topic="orders"}`:            1,
		`topic_out_bytes_total{topic="orders"}`:                  out,
		`topic_reads_total{topic="orders"}`:                      2,
		`topic_failed_reads_total{topic="orders"}`:               0,
		`partition_log_end_offset{partition="0",topic="orders"}`: 2,
		`partition_at_min_isr{partition="0",topic="orders"}`:     1,
	})
	var topics struct{ Rows []admin.TopicRow }
	b.AdminJSON(t, "topics", &topics, "filter", "orders")
	wantSums(t, scrape, map[string]int{`topic_size_bytes{topic="orders"}`: int(topics.Rows[0].Bytes)})
	_, open := sumSeries(scrape, "net_listener_connections{")
	bt.Want(t, "the test's connections are counted", open >= 2, true)

	c.Request(bt.DeleteTopicsRequest("orders"), 5)
	scrape = b.Metrics(t)
	bt.Want(t, "a deleted topic has series", strings.Contains(scrape, `topic_size_bytes{topic="orders"}`), false)
	wantSums(t, scrape, map[string]int{"all_topics_out_bytes_total": out})
}

func TestM26M29CopiesAreNoTrafficAndElectionsAreCounted(t *testing.T) {
	bt.Long(t)
	c := bt.StartCluster(t, 3)
	leader, follower, third := c.Node(1), c.Node(2), c.Node(3)
	topic := c.NewTopic(t, map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, []int32{1, 2})
	bt.Dial(t, leader.Addr).MustProduce(topic, 0, bt.BatchOf("a", "b"))
	records := `topic_in_records_total{topic="` + topic.Name + `"}`
	wantSums(t, leader.Metrics(t), map[string]int{records: 2})
	wantSums(t, follower.Metrics(t), map[string]int{records: 0, "engine_records_total": 2})
	var history admin.History
	follower.AdminJSON(t, "history", &history)
	samples := len(history.Rows)
	bt.Eventually(t, "the page has sampled the copies", func() bool {
		follower.AdminJSON(t, "history", &history)
		return len(history.Rows) > samples
	})
	for _, row := range history.Rows {
		bt.Want(t, "the follower's records in", row[slices.Index(history.Columns, "records_in_per_second")], 0)
	}

	follower.Kill(t)
	awaitMetrics(t, leader.Broker, "replication_leaders_under_replicated 1", "replication_leaders_at_min_isr 1")
	awaitMetrics(t, third.Broker, "cluster_partitions_under_replicated 1", "replication_leaders_under_replicated 0",
		"cluster_unclean_elections_total 0")
	leader.Kill(t)
	follower.Restart(t)
	bt.Eventually(t, "the election is counted once", func() bool {
		_, elections := sumSeries(follower.Metrics(t)+third.Metrics(t), "cluster_unclean_elections_total")
		return elections == 1
	})
}

func TestM27ErrorsAreCountedByAPI(t *testing.T) {
	b := startWithPage(t, map[string]string{"auto.create.topics.enable": "false"})
	topic, c, batch := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr), bt.BatchOf("a").Encode()
	_, before := sumSeries(b.Metrics(t), "kafka_request_errors_total")
	c.ProduceParts(9, -1, topic, bt.Part{Records: batch}, bt.Part{Partition: 1, Records: batch}, bt.Part{Partition: 2, Records: batch})
	c.Fetch(topic, 0, 99)
	lost := bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
	lost.SessionID, lost.SessionEpoch = 7, 7
	c.Request(lost, 12)
	c.ListOffset(topic, 5, -1)
	c.Request(bt.MetadataRequest("missing"), 12)
	c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(topic.Name, 1, nil)), 7)
	c.Request(&kmsg.HeartbeatRequest{Group: "g", MemberID: "nobody"}, 4)
	queue := b.NewShareConsumer(t, "queue", topic)
	queue.Epoch = 5
	queue.Poll()
	silent := bt.Dial(t, b.Addr)
	silent.Send(bt.ProduceRequest(9, 0, topic, bt.Part{Partition: 1, Records: batch}), 9)
	silent.MustClose()

	sums := map[string]int{"kafka_request_errors_total": before}
	f := func(api, name string, count int) {
		sums[fmt.Sprintf("kafka_request_errors_total{api=%q,error=%q}", api, name)] = count
		sums["kafka_request_errors_total"] += count
	}
	f("Produce", "UNKNOWN_TOPIC_OR_PARTITION", 3)
	f("Fetch", "OFFSET_OUT_OF_RANGE", 1)
	f("Fetch", "FETCH_SESSION_ID_NOT_FOUND", 1)
	f("ListOffsets", "UNKNOWN_TOPIC_OR_PARTITION", 1)
	f("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", 1)
	f("CreateTopics", "TOPIC_ALREADY_EXISTS", 1)
	f("Heartbeat", "UNKNOWN_MEMBER_ID", 1)
	f("ShareFetch", "SHARE_SESSION_NOT_FOUND", 1)
	wantSums(t, b.Metrics(t), sums)
}

func TestM28SeriesAreBounded(t *testing.T) {
	bt.Long(t)
	b := startWithPage(t, nil)
	c := bt.Dial(t, b.Addr)
	var specs []kmsg.CreateTopicsRequestTopic
	for i := range 1005 {
		specs = append(specs, bt.NewTopicSpec(fmt.Sprintf("t%04d", i), 2, nil))
	}
	c.Request(bt.CreateTopicsRequest(false, specs...), 7)
	awaitMetrics(t, b, "topics_unshown 5", "partitions_unshown 10", `topic_in_records_total\{topic="\(other\)"\} 0`)
	c.ProduceParts(9, -1, bt.Topic{Name: "t1004"}, bt.Part{Partition: 1, Records: bt.BatchOf("a").Encode()})
	scrape := b.Metrics(t)
	wantSums(t, scrape, map[string]int{
		`topic_in_records_total{topic="t1004"}`:                 1,
		`partition_log_end_offset{partition="1",topic="t1004"}`: 1,
		`partition_replicas{`:                                   2010,
	})
	topics, _ := sumSeries(scrape, "topic_")
	partitions, _ := sumSeries(scrape, "partition_")
	bt.Want(t, "series of topics and partitions", fmt.Sprint(topics, partitions), fmt.Sprint(1001*8, 2000*7+5))
}
