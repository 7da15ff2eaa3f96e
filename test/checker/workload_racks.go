package checker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/lab"
)

// RackLoad is a tiered topic that consumers with client.rack read from its start, again and again. It has no local retention, so only
// a node whose disk fills evicts, and the local logs of its replicas begin at different offsets.
type RackLoad struct{ *Workload }

// StartRackLoad needs nodes with racks and an object store.
func StartRackLoad(l *lab.Lab) RackLoad {
	w := RackLoad{NewWorkload(l, 1, map[string]string{"remote.storage.enable": "true"})}
	w.shape = nil // Small records keep each pass short.
	w.startProducer(RecordID{Guarantee: ExactlyOnce}, plainRecord)
	lab.RepeatUntilDone(w.WhileProducing, &w.Reading, 10*time.Second, func() {
		ctx, cancel := context.WithTimeout(w.WhileProducing, 3*time.Second)
		defer cancel()
		w.replay(ctx, pick(w.racks()...))
	})
	return w
}

func (w RackLoad) racks() (racks []string) {
	for _, n := range w.Lab.Nodes {
		if rack := n.Settings["broker.rack"]; !slices.Contains(racks, rack) {
			racks = append(racks, rack)
		}
	}
	return racks
}

// replay reads with a new consumer, and reports whether it got all records that were acknowledged at its start before ctx ended.
func (w RackLoad) replay(ctx context.Context, rack string) (complete bool) {
	by, ends := "a consumer in "+rack, w.Mark().Ends
	client, err := kgo.NewClient(w.Options(kgo.ConsumeTopics(w.Topic.Name), kgo.Rack(rack), kgo.FetchMaxWait(time.Second),
		kgo.FetchIsolationLevel(pick(kgo.ReadCommitted(), kgo.ReadUncommitted())))...)
	if err != nil {
		w.Report("malformed", "%s: %v", by, err)
		return false
	}
	defer client.Close()

	next := make([]int64, len(w.Replicas))
	for p := range next {
		for next[p] < ends[int32(p)] {
			if ctx.Err() != nil {
				return false
			}
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				w.ReadRecord(by, r)
				w.Count("records replayed by consumers with a rack", 1)
				if r.Offset > next[r.Partition] {
					w.Report("skipped", "%s got offset %d of partition %d in place of %d", by, r.Offset, r.Partition, next[r.Partition])
				}
				next[r.Partition] = r.Offset + 1
			})
		}
	}
	return true
}

// Verify also expects a consumer in each rack to get every record.
func (w RackLoad) Verify() {
	w.FinishProducing()
	for _, rack := range w.racks() {
		w.Await(fmt.Sprintf("a consumer in %s reads all of %s", rack, w.Topic.Name), func() bool {
			ctx, cancel := context.WithTimeout(w.WhileOpen, 30*time.Second)
			defer cancel()
			return w.replay(ctx, rack)
		})
	}
	w.Workload.Verify()
}
