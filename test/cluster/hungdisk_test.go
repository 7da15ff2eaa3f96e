package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// The appends are large enough for io_uring, whose workers serve all disks of a thread.
func TestN70FrozenFileSystemHoldsUpNoAppendToAnother(t *testing.T) {
	lab.Run(t, 1, func(l *lab.Lab) {
		healthy, frozen := l.NewDisk(), l.NewDisk()
		l.Need(healthy != nil && frozen != nil)
		n := l.Nodes[0]
		n.Settings["log.dirs"], n.Settings["millrace.net.loops"] = healthy.DataDir+","+frozen.DataDir, "1"
		delete(n.Settings, "millrace.cluster.secret.file")
		l.StartAlone()
		topic, partitions := n.NewTopic(t, 64, map[string]string{"segment.bytes": "1048576"}), map[string][]bt.Part{}
		records := bt.BatchOf(strings.Repeat("v", 100_000)).Encode()
		for _, dir := range n.Request(t, &kmsg.DescribeLogDirsRequest{}, 4).(*kmsg.DescribeLogDirsResponse).Dirs {
			for _, p := range dir.Topics[0].Partitions {
				partitions[dir.Dir] = append(partitions[dir.Dir], bt.Part{Partition: p.Partition, Records: records})
			}
		}
		produce := func(disk *lab.Disk) {
			t.Helper()
			for _, p := range bt.Dial(t, n.Addr).ProduceParts(12, 1, topic, partitions[disk.DataDir]...) {
				bt.Want(t, "the code", p.ErrorCode, bt.ErrNone)
			}
		}
		produce(healthy)
		produce(frozen)

		defer frozen.Freeze()()
		req := bt.ProduceRequest(12, 1, topic, partitions[frozen.DataDir]...)
		req.TimeoutMillis = 4000
		stuck := bt.Dial(t, n.Addr)
		correlation := stuck.Send(req, 12)
		// After 250 ms the broker repeats the frozen disk's writes with system calls that hang. The healthy disk's writes are to be
		// younger, and so still in the ring then.
		time.Sleep(150 * time.Millisecond) // The broker shows no event to wait for.
		for range 3 {
			produce(healthy)
		}
		bt.RequireCode(t, "the Produce to the frozen disk",
			lab.ProducedPart(stuck.Receive(req, correlation)).ErrorCode, bt.ErrRequestTimedOut)
		l.Await("/readyz names the directory", func() bool {
			_, body := n.AskAdmin(t, "GET", "/readyz")
			return strings.Contains(body, "data directory "+frozen.DataDir+" is stalled")
		})
		produce(healthy)
	})
}
