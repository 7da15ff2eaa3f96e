package cluster

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

const earliestLocal = -4 // a special timestamp of ListOffsets

// addStore gives the nodes a directory as their object store, to which they upload every two seconds.
func (l *lab) addStore() {
	l.set("millrace.tier.url", "file://"+l.t.TempDir())
	l.uploadOften()
}

func (l *lab) uploadOften() {
	l.set("millrace.tier.upload.interval.ms", "2000")
	l.set("millrace.tier.delete.delay.ms", "1000")
	l.set("log.retention.check.interval.ms", "2000")
}

// tiered returns a topic's configs with tiering. Unless it is compacted, records stay local for a few seconds.
func tiered(configs map[string]string) map[string]string {
	all := map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1000", "segment.ms": "5000"}
	maps.Copy(all, configs)
	return all
}

// tieredLoad runs the record and transaction checkers on topics that evict local records.
type tieredLoad struct {
	records *workload
	ledger  *ledger
}

func (l *lab) startTiered() *tieredLoad {
	return &tieredLoad{l.startProducing(l.newWorkload(1, tiered(nil))), l.startLedgerOn(l.newWorkload(2, tiered(nil)))}
}

// startProducing gives a topic two producers and a group.
func (l *lab) startProducing(w *workload) *workload {
	for i, g := range []guarantee{exactlyOnce, atLeastOnce} {
		w.startProducer(recordID{Producer: uint8(i), Guarantee: g}, func(id recordID) *kgo.Record { return &kgo.Record{Value: id.value()} })
	}
	w.startGroup(w.whileOpen, "classic", kgo.WithContext(w.whileOpen))
	return w
}

func (t *tieredLoad) workloads() []*workload { return []*workload{t.records, t.ledger.workload} }

func (t *tieredLoad) close() {
	t.records.close()
	t.ledger.close()
}

// verify reads everything again, most of it from the store.
func (t *tieredLoad) verify() {
	for _, w := range t.workloads() {
		w.await("records are evicted", func() bool {
			leader := w.l.Node(w.l.Nodes[0].AwaitPartition(w.l.t, w.topic, 0, brokertest.InSync).Leader)
			listed := leader.Request(w.l.t, brokertest.ListOffsetsRequest(w.topic, 0, earliestLocal), 9).(*kmsg.ListOffsetsResponse)
			return listed.Topics[0].Partitions[0].Offset > 0
		})
	}
	t.records.stopProducing()
	t.ledger.stopProducing()
	t.ledger.verify()
	t.records.verify()
}

// fetchReplica fetches one partition from a replica. Records that the replica has evicted are fetched from the leader.
func (w *workload) fetchReplica(c *brokertest.Conn, req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
	if w.leaders == nil {
		return c.FetchParts(req)[0]
	}
	req.MaxWaitMillis = 5000 // for a load from the store
	// Asked first, because a node waits for the cluster state before it refuses a fetch.
	asked := req.Topics[0].Partitions[0]
	local := brokertest.ListOffsetsRequest(w.topic, asked.Partition, earliestLocal)
	local.ReplicaID = -2 // so that a follower answers too
	if asked.FetchOffset >= c.Request(local, 9).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset {
		return c.FetchParts(req)[0]
	}
	if w.leaders[asked.Partition] == nil {
		leader := w.l.Nodes[0].AwaitPartition(w.l.t, w.topic, asked.Partition, brokertest.InSync).Leader
		w.leaders[asked.Partition] = brokertest.Dial(w.l.t, w.l.Node(leader).Addr)
	}
	p := w.leaders[asked.Partition].FetchParts(req)[0]
	if p.ErrorCode != 0 {
		delete(w.leaders, asked.Partition)
	}
	w.count("fetches of evicted records", 1)
	return p
}
