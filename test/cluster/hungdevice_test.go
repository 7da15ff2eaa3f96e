package cluster

import (
	"strings"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN70DeviceThatHangsBelowExt4HoldsUpNoOtherDirectory(t *testing.T) {
	hangDevice(t, lab.JournaledExt4)
}

func TestN70DeviceThatHangsBelowXFSHoldsUpNoOtherDirectory(t *testing.T) { hangDevice(t, lab.Xfs) }

// hangDevice lets consumers map and read dirty pages of a file system with default options whose device hangs.
func hangDevice(t *testing.T, fs lab.FileSystem) {
	lab.Run(t, 1, func(l *lab.Lab) {
		healthy := l.NewDisk()
		sick, device := l.NewDiskOnDevice(fs)
		l.Need(healthy != nil && sick != nil)
		n := l.Nodes[0]
		n.Settings["log.dirs"] = healthy.DataDir + "," + sick.DataDir
		n.Settings["millrace.net.loops"] = "1"
		delete(n.Settings, "millrace.cluster.secret.file")
		l.StartAlone()

		records := bt.BatchOf(strings.Repeat("v", 500_000)).Encode()
		parts := []bt.Part{{Partition: 0, Records: records}, {Partition: 1, Records: records}}
		produce := func(topic bt.Topic) {
			t.Helper()
			for _, p := range bt.Dial(t, n.Addr).ProduceParts(12, 1, topic, parts...) {
				bt.Want(t, "the code", p.ErrorCode, bt.ErrNone)
			}
		}
		topicOutside := func(disk *lab.Disk, configs map[string]string) bt.Topic {
			operated{t, l.Cluster}.cli(0, "config set broker 1 cordoned.log.dirs="+disk.DataDir)
			topic := n.NewTopic(t, int32(len(parts)), configs)
			produce(topic)
			return topic
		}
		served := topicOutside(sick, nil)
		dirty := topicOutside(healthy, nil)
		fsynced := topicOutside(healthy, map[string]string{"flush.messages": "1"})

		defer device.Hang()()
		const rounds = 12
		for range rounds {
			bt.Dial(t, n.Addr).Send(bt.ProduceRequest(12, 1, dirty, parts...), 12)
		}
		bt.Dial(t, n.Addr).Send(bt.ProduceRequest(12, 1, fsynced, parts...), 12)
		stalled := func() bool {
			_, body := n.AskAdmin(t, "GET", "/readyz")
			return strings.Contains(body, "data directory "+sick.DataDir+" is stalled")
		}
		l.Await("/readyz names the directory", stalled)

		for offset := range int64(rounds) {
			for _, p := range parts {
				bt.Dial(t, n.Addr).Send(bt.FetchRequest(12, 0, dirty, bt.FetchFrom{Partition: p.Partition, Offset: offset}), 12)
			}
			produce(served)
			for _, p := range parts {
				fetched := bt.Dial(t, n.Addr).Fetch(served, p.Partition, offset)
				bt.Want(t, "records from the healthy directory", len(fetched.RecordBatches) >= len(records), true)
			}
		}
		bt.Want(t, "the device hung throughout", stalled(), true)
	})
}
