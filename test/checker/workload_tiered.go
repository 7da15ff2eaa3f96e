package checker

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

const EarliestLocal = -4 // a special timestamp of ListOffsets

// AddStore gives the nodes a directory as their object store, to which they upload every two seconds.
func AddStore(l *lab.Lab) {
	l.Set("millrace.tier.url", "file://"+l.T.TempDir())
	UploadOften(l)
}

func UploadOften(l *lab.Lab) {
	l.Set("millrace.tier.upload.interval.ms", "2000")
	l.Set("millrace.tier.delete.delay.ms", "1000")
	l.Set("log.retention.check.interval.ms", "2000")
}

// Tiered returns a topic's configs with tiering. Unless it is compacted, records stay local for a few seconds.
func Tiered(configs map[string]string) map[string]string {
	all := map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1000", "segment.ms": "5000"}
	maps.Copy(all, configs)
	return all
}

// TieredLoad runs the record and transaction checkers on topics that evict local records.
type TieredLoad struct {
	Records *Workload
	ledger  *Ledger
}

func StartTiered(l *lab.Lab) *TieredLoad {
	return &TieredLoad{StartProducing(l, NewWorkload(l, 1, Tiered(nil))), startLedgerOn(l, NewWorkload(l, 2, Tiered(nil)))}
}

// StartProducing gives a topic two producers and a group.
func StartProducing(l *lab.Lab, w *Workload) *Workload {
	for i, g := range []Guarantee{ExactlyOnce, atLeastOnce} {
		w.startProducer(RecordID{Producer: uint8(i), Guarantee: g}, plainRecord)
	}
	w.startGroup(w.WhileOpen, "classic", w.drawRelease()...)
	w.startRereader()
	return w
}

func (t *TieredLoad) Workloads() []*Workload { return []*Workload{t.Records, t.ledger.Workload} }

func (t *TieredLoad) Close() {
	t.Records.Close()
	t.ledger.Close()
}

// Verify reads everything again, most of it from the store.
func (t *TieredLoad) Verify() {
	for _, w := range t.Workloads() {
		w.Await("records are evicted", func() bool {
			leader := w.Lab.Node(w.Lab.Nodes[0].AwaitPartition(w.Lab.T, w.Topic, 0, brokertest.InSync).Leader)
			listed := leader.Request(w.Lab.T, brokertest.ListOffsetsRequest(w.Topic, 0, EarliestLocal), 9).(*kmsg.ListOffsetsResponse)
			return listed.Topics[0].Partitions[0].Offset > 0
		})
	}
	t.Records.StopProducing()
	t.ledger.StopProducing()
	t.ledger.Verify()
	t.Records.Verify()
}

// fetchReplica fetches one partition from a replica, which reads what it has evicted from the store.
func (w *Workload) fetchReplica(c *brokertest.Conn, req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
	if w.tiered {
		req.MaxWaitMillis = 5000 // for a load from the store
	}
	return c.FetchParts(req)[0]
}
