package cli

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/kafka/coordinator"
	bt "millrace/test/brokertest"
)

// drawnDeletion is a topic with its groups, a command that deletes from it, and the preview of that.
type drawnDeletion struct {
	topic   bt.Topic
	ends    []int64
	groups  map[string]map[int32]int64 // Their offsets.
	command []string
	said    coordinator.Preview
}

func TestNoMoreGoesThanAPreviewSays(t *testing.T) {
	c := bt.StartCluster(t, 3, "log.retention.check.interval.ms=100", "log.cleaner.backoff.ms=100", "auto.leader.rebalance.enable=false")
	o := operator{t, []string{"--broker", c.Nodes[0].Addr}}
	random := rand.New(rand.NewPCG(bt.Number(t, "MILLRACE_TEST_SEED", 1), 0))
	var all []*drawnDeletion
	for range 24 {
		d := drawLog(t, c, random)
		d.drawGroups(o, random)
		d.drawCommand(random)
		all = append(all, d)
	}

	for _, d := range all {
		o.decode(&d.said, append(d.command, "--dry-run")...)
		o.want(0, "", d.command...)
	}
	for _, d := range all {
		d.awaitExactStarts(t, c.Nodes[0])
	}
	time.Sleep(2 * time.Second) // What must not go has had many checks.
	var exact, bounded int
	for _, d := range all {
		switch gone := d.compare(t, c.Nodes[0]); {
		case gone > 0 && d.said.AtMost:
			bounded++
		case gone > 0:
			exact++
		}
	}
	t.Logf("of the deletions that took records, %d had an exact preview and %d a bound", exact, bounded)
	bt.Want(t, "both kinds of preview were drawn", exact > 0 && bounded > 0, true)

	// The followers have lost the same records.
	c.Nodes[0].Stop(t)
	for _, d := range all {
		d.awaitExactStarts(t, c.Nodes[1])
		d.compare(t, c.Nodes[1])
	}
}

// drawLog fills a topic that the first node leads. Its records are up to 20 hours old, by whole hours.
func drawLog(t *testing.T, c *bt.Cluster, random *rand.Rand) *drawnDeletion {
	configs := map[string]string{"retention.ms": "-1", "segment.bytes": []string{"1048576", "1073741824"}[random.IntN(2)],
		"millrace.compress.after.ms": []string{"-1", "-1", "3600000"}[random.IntN(3)]}
	d := &drawnDeletion{ends: make([]int64, 1+random.IntN(3)), groups: map[string]map[int32]int64{}}
	d.topic = c.NewTopic(t, configs, slices.Repeat([][]int32{{1, 2, 3}}, len(d.ends))...)

	conn := bt.Dial(t, c.Nodes[0].Addr)
	for p := range int32(len(d.ends)) {
		c.Nodes[0].AwaitPartition(t, d.topic, p, bt.InSync)
		valueBytes := []int{100, 40_000, 150_000}[random.IntN(3)]
		for hours := random.Int64N(20); hours > 0; hours-- {
			records := make([]bt.Record, 1+random.IntN(4))
			for i := range records {
				value := append(noise(random, valueBytes/2), make([]byte, valueBytes/2)...)
				records[i] = bt.Record{Key: fmt.Append(nil, random.IntN(8)), Value: value, Timestamp: bt.Now() - hours*3600_000}
			}
			d.ends[p] = conn.MustProduce(d.topic, p, bt.NewBatch(records...)) + int64(len(records))
		}
	}
	return d
}

func (d *drawnDeletion) drawGroups(o operator, random *rand.Rand) {
	for i := range 1 + random.IntN(2) {
		group := fmt.Sprint(d.topic.Name, "-", i)
		d.groups[group] = map[int32]int64{}
		for _, p := range random.Perm(len(d.ends))[:1+random.IntN(len(d.ends))] {
			offset := random.Int64N(d.ends[p] + 1)
			d.groups[group][int32(p)] = offset
			o.want(0, "", "group", "reset-offsets", group, "--topic", fmt.Sprint(d.topic.Name, ":", p), "--to-offset", fmt.Sprint(offset),
				"--execute")
		}
	}
}

func (d *drawnDeletion) drawCommand(random *rand.Rand) {
	age := fmt.Sprint("retention.ms=", random.Int64N(12)*3600_000+1800_000)
	size := fmt.Sprint("retention.bytes=", random.Int64N(8)*300_000)
	changes := [][]string{{age}, {size}, {size}, {age, size}, {"cleanup.policy=compact", "max.compaction.lag.ms=1"},
		{"cleanup.policy=compact,delete", size}, {size, "millrace.compress.after.ms=0"}, nil}[random.IntN(8)]
	if changes == nil {
		d.command = []string{"topic", "delete-records", d.topic.Name, "--before", fmt.Sprint(-1 - random.IntN(20))}
		return
	}
	d.command = []string{"topic", "alter", d.topic.Name}
	for _, change := range changes {
		d.command = append(d.command, "-c", change)
	}
}

// leader connects to the leader of a partition, as a node knows it.
func (d *drawnDeletion) leader(t *testing.T, asked *bt.Node, p int32) (conn *bt.Conn) {
	bt.Eventually(t, "a leader serves the partition", func() bool {
		cluster := asked.Metadata(t, d.topic.Name)
		for _, b := range cluster.Brokers {
			if b.NodeID == cluster.Topics[0].Partitions[p].Leader && b.NodeID >= asked.ID {
				conn = bt.Dial(t, fmt.Sprint(b.Host, ":", b.Port))
				return conn.ListOffset(d.topic, p, -1).Offset == d.ends[p]
			}
		}
		return false
	})
	return conn
}

// awaitExactStarts waits until all has gone that the preview was certain of.
func (d *drawnDeletion) awaitExactStarts(t *testing.T, asked *bt.Node) {
	for _, cut := range d.said.Partitions {
		conn := d.leader(t, asked, cut.Partition)
		bt.Eventually(t, fmt.Sprintf("%q deletes %+v", d.command, cut), func() bool {
			return cut.AtMost || conn.LogStart(d.topic, cut.Partition) >= cut.To-cut.Later
		})
	}
}

// compare checks the preview against the records that are left, and returns how many have gone.
func (d *drawnDeletion) compare(t *testing.T, asked *bt.Node) (gone int64) {
	unread := map[string]int64{}
	for p := range int32(len(d.ends)) {
		conn := d.leader(t, asked, p)
		left := map[int64]bool{}
		for _, r := range conn.Records(d.topic, p, conn.LogStart(d.topic, p)) {
			left[r.Offset] = true
		}
		for offset := range d.ends[p] {
			if left[offset] {
				continue
			}
			gone++
			for group, offsets := range d.groups {
				if offset >= offsets[p] {
					unread[group]++
				}
			}
		}
	}

	said := map[string]int64{}
	for _, g := range d.said.Groups {
		said[g.Group] = g.Unread
	}
	atOnce := d.said.Records - d.said.Later
	wrong := !d.said.Complete || gone > atOnce+d.said.Later || (!d.said.AtMost && gone != atOnce)
	for group, records := range unread {
		wrong = wrong || records > said[group]
	}
	if wrong || (!d.said.AtMost && d.said.Later == 0 && !maps.Equal(unread, said)) {
		t.Errorf("%q has taken %d records, unread by %v. Its preview was %+v", d.command, gone, unread, d.said)
	}
	return gone
}
