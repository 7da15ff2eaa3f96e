package storage

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// TestPartitionsComeAndRecordsGoUnderLoad adds partitions to a topic, and deletes the records that both groups have read, while
// producers and groups keep running. New partitions are written and read, and no remaining record is lost or duplicated.
func TestPartitionsComeAndRecordsGoUnderLoad(t *testing.T) {
	bt.Long(t)
	const partitions = 3
	b := bt.Start(t, bt.ConsumerSettings("log.segment.delete.delay.ms", "100"))
	l := &load{Workload: checker.NewAlone(t, b, 1, map[string]string{"segment.bytes": "1048576"})}
	defer l.Close()
	// Clients look for new partitions of what they read every five minutes by default.
	l.startGroups(partitions, 1, 0, kgo.MetadataMaxAge(300*time.Millisecond))
	admin, c := kadm.NewClient(l.Client()), bt.Dial(t, b.Addr)
	for _, upTo := range []int32{1, partitions} {
		if upTo > 1 {
			if r, err := admin.UpdatePartitions(t.Context(), int(upTo), l.Topic.Name); err != nil || r.Error() != nil {
				t.Fatal(err, r.Error())
			}
		}
		read, gone := l.Mark().Ends, kadm.Offsets{}
		for p := range upTo {
			if int(p) == len(l.Producers) {
				l.StartBulkyProducer(true, p)
			}
			read[p] += 100
			gone.AddOffset(l.Topic.Name, p, read[p], -1)
		}
		l.awaitCommits(read)
		deleted, err := admin.DeleteRecords(t.Context(), gone)
		l.Lab.Check(errors.Join(err, deleted.Error()))
		gone.Each(func(o kadm.Offset) { bt.Want(t, "log start", c.LogStart(l.Topic, o.Partition), o.At) })
	}
	l.finishReading()
	l.VerifyRetained()
}
