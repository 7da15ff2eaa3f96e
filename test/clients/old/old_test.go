package old

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	plain         = "plain"
	compacted     = "compacted"
	transactional = "transactional"
	decoded       = "decoded"

	nodes = 3 // and as many partitions of each topic, so that every node leads each kind
)

func topics() []string { return []string{plain, compacted, transactional, decoded} }

func partitions() (all []partition) {
	for _, topic := range topics() {
		for number := range int32(nodes) {
			all = append(all, partition{topic, number})
		}
	}
	return all
}

func TestOldClients(t *testing.T) {
	if os.Getenv("MILLRACE") == "" {
		t.Skip("MILLRACE does not name the broker's binary: make test-old-clients")
	}
	programs := install(t)
	c := startCluster(t)
	subscriber := startMQTT(t, c.mqttAddrs)
	old := c.startAll(t, programs)
	consumers := append(slices.Clone(old), startFranz(t, c.addrs))
	all := append(slices.Clone(consumers), subscriber)
	for _, client := range all {
		defer client.logFigures(t)
	}

	c.restartUnderLoad(t, all)
	ends := c.catchUp(t, "end", consumers)
	for _, client := range old {
		c.awaitCommits(t, client.name, ends)
	}
	verifySubscriber(t, subscriber, all)
	for _, client := range all {
		client.close()
	}
	log := c.read(t, ends)
	for _, client := range all {
		t.Run("produce/"+client.name, func(t *testing.T) { verifyProducer(t, client, log) })
	}
	for _, client := range consumers {
		t.Run("consume/"+client.name, func(t *testing.T) { verifyConsumer(t, client, log) })
	}
	t.Run("report", func(t *testing.T) { c.verifyReport(t, programs) })
	t.Run("rejoin", func(t *testing.T) { c.rejoin(t, programs, ends) })
}

func (c *cluster) startAll(t *testing.T, programs []program) (clients []*client) {
	for _, p := range programs {
		clients = append(clients, p.start(t, c.addrs))
	}
	return clients
}

// restartUnderLoad restarts each node. Every client must write to all partitions, and read to their ends, between the restarts, and
// must write while a node is down.
func (c *cluster) restartUnderLoad(t *testing.T, clients []*client) {
	ctx, stop := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	for _, client := range clients {
		producing.Go(func() { client.produce(ctx.Done()) })
	}
	defer stop()
	awaitRound := func(when string) {
		var before []int
		for _, client := range clients {
			before = append(before, client.batches())
		}
		for i, client := range clients {
			client.await(t, "writes to every partition "+when, func() bool { return len(client.acked) > before[i]+len(partitions()) })
		}
	}
	awaitRound("at the start")
	for i, n := range c.nodes {
		c.catchUp(t, fmt.Sprint("before-", i+1), clients)
		check(t, n.Stop())
		awaitRound(fmt.Sprint("without node ", i+1))
		check(t, n.Start())
		c.awaitHealth(t)
		t.Logf("node %d is back", i+1)
	}
	awaitRound("at the end")
	stop()
	producing.Wait()
}

// catchUp writes a mark to every partition, waits until the clients have read all of them, and returns them.
func (c *cluster) catchUp(t *testing.T, name string, clients []*client) (marks []record) {
	var list []*kgo.Record
	for _, p := range partitions() {
		key := fmt.Appendf(nil, "%s-%s-%d", name, p.topic, p.number)
		list = append(list, &kgo.Record{Topic: p.topic, Partition: p.number, Key: key, Value: key})
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	check(t, c.franz.ProduceSync(ctx, list...).FirstErr())
	for _, r := range list {
		marks = append(marks, recordOf(r))
	}
	for _, client := range clients {
		client.awaitRecords(t, marks)
	}
	return marks
}

func (c *cluster) awaitCommits(t *testing.T, group string, ends []record) {
	eventually(t, group+" commits all that it has read", func() bool {
		offsets, err := c.admin.FetchOffsets(t.Context(), group)
		return err == nil && !slices.ContainsFunc(ends, func(end record) bool {
			committed, _ := offsets.Lookup(end.topic, end.number)
			return committed.At != end.offset+1
		})
	})
}

// read returns the log up to the given last records. It includes aborted records, as a consumer's default does.
func (c *cluster) read(t *testing.T, ends []record) (log []record) {
	reader := newFranz(t, c.addrs, kgo.ConsumeTopics(topics()...))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for left := len(ends); left > 0; {
		fetches := reader.PollFetches(ctx)
		check(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if log = append(log, recordOf(r)); slices.Contains(ends, recordOf(r)) {
				left--
			}
		})
	}
	return log
}

// verifyReport demands that the operator sees the old clients, no current one, and no refusal.
func (c *cluster) verifyReport(t *testing.T, programs []program) {
	var report struct {
		Rows []struct {
			Client, API string
			Version     int
			Refused     bool
		}
		NodesMissing []int32 `json:"nodes_missing"`
	}
	eventually(t, "all nodes report", func() bool {
		resp, err := http.Get("http://" + c.nodes[0].AdminAddr() + "/api/old-clients")
		check(t, err)
		defer resp.Body.Close()
		check(t, json.NewDecoder(resp.Body).Decode(&report))
		return len(report.NodesMissing) == 0
	})
	uses := map[string][]string{}
	for _, row := range report.Rows {
		uses[row.Client] = append(uses[row.Client], fmt.Sprint(row.API, " v", row.Version))
		if row.Refused || !slices.ContainsFunc(programs, func(p program) bool { return p.name == row.Client }) {
			t.Errorf("the report has %+v", row)
		}
	}
	for _, p := range programs {
		t.Logf("%s uses %q", p.name, uses[p.name])
		for _, use := range p.old {
			if !slices.Contains(uses[p.name], use) {
				t.Errorf("the report lacks %s of %s", use, p.name)
			}
		}
	}
}

// rejoin starts the programs again. They must read nothing a second time but the compacted topic, for which their groups are set back
// once it has gaps.
func (c *cluster) rejoin(t *testing.T, programs []program, ends []record) {
	eventually(t, "every compacted partition has gaps", func() bool {
		counts := map[partition]int64{}
		for _, r := range c.read(t, ends) {
			counts[r.partition]++
		}
		return !slices.ContainsFunc(ends, func(end record) bool { return end.topic == compacted && counts[end.partition] > end.offset })
	})
	var start kadm.Offsets
	for number := range int32(nodes) {
		start.AddOffset(compacted, number, 0, -1)
	}
	for _, p := range programs {
		eventually(t, p.name+" has left its group", func() bool { return c.admin.CommitAllOffsets(t.Context(), p.name, start) == nil })
	}
	clients := c.startAll(t, programs)
	marks := c.catchUp(t, "rejoin", clients)
	for _, client := range clients {
		client.close()
	}
	wanted := slices.DeleteFunc(c.read(t, marks), func(r record) bool { return r.topic != compacted && !slices.Contains(marks, r) })
	for _, client := range clients {
		t.Run(client.name, func(t *testing.T) { verifyConsumer(t, client, wanted) })
	}
}
