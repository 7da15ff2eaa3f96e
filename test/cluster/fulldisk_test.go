package cluster

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

var errLeaderless = errors.New("the partition has no leader")

func (p labPartition) currentLeader() *bt.Node {
	return p.Node(p.Nodes[0].Metadata(p.t, p.topic.Name).Topics[0].Partitions[0].Leader)
}

// offer makes one attempt to write a record of the given size at whichever node leads.
func (p labPartition) offer(acks int16, bytes int) error {
	leader := p.currentLeader()
	if leader == nil {
		return errLeaderless
	}
	req := p.produceRequest(acks, strings.Repeat("v", bytes))
	req.TimeoutMillis = 1000
	return p.errorOf(leader.Request(p.t, req, 9))
}

// gauge returns the first sample of a metric, whatever its labels. In a lab that needs the admin token.
func (l *lab) gauge(n *bt.Node, name string) float64 {
	l.t.Helper()
	_, page := n.AskAdmin(l.t, "GET", "/metrics", "Authorization", "Bearer "+n.Settings["millrace.admin.token"])
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			l.check(err)
			return value
		}
	}
	l.t.Fatalf("node %d has no metric %s", n.ID, name)
	return 0
}

// spaceLow is the expression of the alert MillraceSpaceLow.
func (l *lab) spaceLow(n *bt.Node) bool { return l.gauge(n, "millrace_engine_space_low") == 1 }

// fillWithRecords writes until the disks of the given nodes are full. If too few replicas are left it goes on with acks=1, so the
// log ends with records that are not committed.
func (p labPartition) fillWithRecords(bytes int, nodes ...*bt.Node) {
	p.t.Helper()
	p.await("the disks are full", func() bool {
		for range 20 {
			err := p.offer(-1, bytes)
			if errors.Is(err, kerr.NotEnoughReplicas) {
				err = p.offer(1, bytes)
			}
			if err != nil {
				break
			}
		}
		return !slices.ContainsFunc(nodes, func(n *bt.Node) bool { return !p.spaceLow(n) })
	})
}

func (p labPartition) awaitISR(size int) {
	p.t.Helper()
	p.Nodes[0].AwaitPartition(p.t, p.topic, 0, func(state bt.Partition) bool { return len(state.ISR) == size })
}

func (p labPartition) setConfig(name, value string) {
	p.t.Helper()
	p.await(name+" is set", func() bool {
		resp := p.Nodes[0].Request(p.t, bt.AlterTopicRequest(p.topic.Name, bt.Change(name, 0, &value)), 1)
		return resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0
	})
}

// deleteCommittedRequest deletes the records below the high watermark of partition 0.
func deleteCommittedRequest(topic bt.Topic) *kmsg.DeleteRecordsRequest {
	return &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic.Name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
	}}
}

func (p labPartition) deleteCommitted() {
	p.t.Helper()
	req := deleteCommittedRequest(p.topic)
	p.await("the records are deleted", func() bool {
		leader := p.currentLeader()
		return leader != nil && leader.Request(p.t, req, 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
}

// diskFilling is the expression of the alert MillraceDiskFilling.
func (l *lab) diskFilling(n *bt.Node) bool {
	return l.gauge(n, "millrace_disk_free_bytes")/l.gauge(n, "millrace_disk_size_bytes") < 0.1
}

// Each remedy for MillraceSpaceLow and MillraceDiskFilling is applied to three disks that records have filled.
func TestV01RemediesForFullDisksWorkOnRealDisks(t *testing.T) {
	bt.Long(t)
	inLab(t, 3, func(l *lab) {
		var disks []*labDisk
		for _, n := range l.Nodes {
			disk := l.newDisk()
			l.need(disk != nil)
			disks, n.Settings["log.dirs"] = append(disks, disk), disk.dataDir
			l.run("fallocate", "-l", "144M", disk.mount+"/other")
		}
		l.set("log.retention.check.interval.ms", "1000")
		l.start()
		p := l.newPartition(l.Nodes[0])
		for _, remedy := range []struct {
			name  string
			apply func()
		}{
			{"delete records after a restart", func() {
				l.Nodes[1].Kill(t)
				l.Nodes[1].Restart(t)
				p.deleteCommitted()
			}},
			{"lower retention.ms", func() { p.setConfig("retention.ms", "1") }},
			{"add space", func() {
				for _, disk := range disks {
					l.run("rm", disk.mount+"/other")
				}
			}},
		} {
			p.setConfig("retention.ms", "-1")
			p.fillWithRecords(500_000, l.Nodes...)
			p.awaitISR(1)
			for _, n := range l.Nodes {
				sees(t, "MillraceDiskFilling before: "+remedy.name, "true", l.diskFilling(n))
			}
			remedy.apply()
			l.await("writes resume after: "+remedy.name, func() bool { return p.offer(-1, 1) == nil })
			l.await("the alerts clear after: "+remedy.name, func() bool {
				return !slices.ContainsFunc(l.Nodes, l.spaceLow) && !slices.ContainsFunc(l.Nodes, l.diskFilling)
			})
			p.awaitISR(3)
		}
	})
}

func TestV14FullFollowerIsFreedByALeaderOfTheLastRelease(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	inLab(t, 3, func(l *lab) {
		disk, small := l.newDisk(), l.Nodes[2]
		l.need(disk != nil)
		small.Settings["log.dirs"] = disk.dataDir
		l.run("fallocate", "-l", "170M", disk.mount+"/other")
		for _, n := range l.Others(small) {
			n.Binary = released
		}
		l.start()
		p := l.newPartition(l.Nodes[0])
		p.fillWithRecords(500_000, small)
		p.awaitISR(2)
		p.deleteCommitted()
		p.awaitISR(3)
	})
}
