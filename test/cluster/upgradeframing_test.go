package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	bt "millrace/test/brokertest"
)

// The last release refuses an append with the note, so it must get none as a follower, and find none when it comes back.
func TestN62RollingUpgradeFromTheLastReleaseNotesFramingOnlyAtItsEnd(t *testing.T) {
	released := lastRelease(t)
	o := operated{t, bt.NewCluster(t, 3, "broker.rack=a")}
	for _, n := range o.Nodes {
		n.Binary = released
	}
	o.Start(t)
	topic := o.NewTopic(t, map[string]string{"min.insync.replicas": "3", "compression.type": "uncompressed", "retention.ms": "-1"},
		[]int32{1, 2, 3})
	leader := o.Node(1)
	roll := func(binary string, nodes ...*bt.Node) {
		for _, n := range nodes {
			n.Stop(t)
			n.Binary = binary
			n.Restart(t)
			o.awaitOutput("cluster status --json", `"healthy": true`)
		}
		o.cli(0, "topic elect --all")
	}
	send := func() {
		batch := bt.LogBatch(bt.Snappy, 0)
		batch.Payload = bt.SnappyJava(1, 1, batch.EncodeRecords())
		conn := bt.Dial(t, leader.Addr)
		bt.Eventually(t, "the batch is acknowledged", func() bool { return conn.Produce(topic, 0, batch.Encode()).ErrorCode == bt.ErrNone })
	}

	roll("", leader)
	send()
	roll(released, leader)
	send()
	roll("", o.Nodes...)
	o.cli(0, "cluster upgrade", "Level 17")
	roll("", leader) // A node that has started has the level.
	send()

	o.cli(0, "config set topic "+topic.Name+" compression.type=producer")
	conn := bt.Dial(t, leader.Addr)
	bt.Eventually(t, "the codec", func() bool { return conn.Batches(topic, 0, 0)[0].Codec == bt.Snappy })
	var framed []bool
	for _, b := range conn.Batches(topic, 0, 0) {
		framed = append(framed, bytes.HasPrefix(b.Payload, bt.SnappyJava(1, 1)))
	}
	o.is("which batches are framed", fmt.Sprint(slices.Compact(framed)), "[false true]")
}
