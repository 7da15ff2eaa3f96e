package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// copyRunning copies the data directory of a running node as a snapshot would.
func copyRunning(l *lab.Lab, n *bt.Node, to string) {
	n.Pause(l.T)
	defer n.Resume(l.T)
	l.Await("the directory is copied", func() bool { // a compaction is a process of its own, and may still change it
		l.Check(os.RemoveAll(to))
		return exec.Command("cp", "-a", dataDirOf(n), to).Run() == nil
	})
}

func backupOf(n *bt.Node) string { return n.DataDir + ".backup" }

// putBack restores a stopped node from its backup, without the cluster state, as the manual describes.
func putBack(l *lab.Lab, n *bt.Node) {
	backup := backupOf(n)
	l.Check(os.RemoveAll(filepath.Join(backup, "meta")))
	n.Wipe(l.T)
	l.Exec("cp", "-a", backup+"/.", dataDirOf(n))
}

// oldCopyFaults put back the backup that a node had at the beginning of the round.
func (m *nemesis) oldCopyFaults() []nemesisFault {
	return []nemesisFault{{lab.OldCopy, losesData, time.Second / 2, func(n *bt.Node) func() {
		restart := m.kill(n)
		putBack(m.Lab, n)
		return restart
	}}}
}

func TestN67RestoredNodeServesNoAbortedRecordAndNoDeletedKey(t *testing.T) {
	t.Parallel()
	c := bt.NewCluster(t, 3, "log.cleaner.backoff.ms=50", "broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000")
	l := &lab.Lab{Cluster: c, T: t}
	l.StartAll()
	first, wiped, restored := c.Node(1), c.Node(2), c.Node(3)
	topic := c.NewTopic(t, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "100", "delete.retention.ms": "1"},
		[]int32{1, 2, 3})
	put := func(key string, value []byte) {
		batch := bt.NewBatch(bt.Record{Key: []byte(key), Value: value, Timestamp: bt.Now()})
		bt.RequireCode(t, "the Produce of key "+key,
			lab.WireClient{T: t, Node: first, Topic: topic}.Produce(-1, batch).ErrorCode, bt.ErrNone)
	}
	x := &bt.Transactor{Topic: topic, ID: "before-kip-890"}
	coordinator := func() *bt.Node { return c.Controller(t, first) }
	leader := func() *bt.Node { return first }
	ask := func(node func() *bt.Node, what string, request func() int16) {
		l.Await(what, func() bool {
			x.Conn = bt.Dial(t, node().Addr)
			return request() == bt.ErrNone
		})
	}
	begin := func(value string) {
		ask(coordinator, "enrol", func() int16 { return x.Add() })
		ask(leader, "produce", func() int16 { return x.Produce(9, value) })
	}
	ask(coordinator, "init", func() int16 { return x.Init(600_000) })
	put("deleted", []byte("v"))
	begin("aborted")
	copyRunning(l, restored, backupOf(restored))

	ask(coordinator, "abort", func() int16 { return x.End(3, false) })
	put("deleted", nil)
	begin("committed")
	ask(coordinator, "commit", func() int16 { return x.End(3, true) })
	bt.Eventually(t, "tombstone and abort marker are gone", func() bool {
		put("last", []byte("v"))
		return storedKeys(t, first, topic) == "committed marker last" && storedKeys(t, wiped, topic) == "committed marker last"
	})

	// The leader that the restored node follows has removed nothing itself, and has restarted since it copied its log.
	bt.RequireCode(t, "turning compaction off",
		bt.Dial(t, first.Addr).AlterTopic(topic.Name, bt.Change("cleanup.policy", 0, new("delete"))), bt.ErrNone)
	wiped.Stop(t)
	wiped.Wipe(t)
	l.StartAll()
	wiped.AwaitPartition(t, topic, 0, bt.InSync)
	wiped.Kill(t)
	l.StartAll()
	leadWith := func(order ...int32) {
		l.Await("the replicas are reordered", func() bool {
			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic.Name,
				Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: order}}}}
			first.Request(t, req, 0)
			first.Request(t, kmsg.NewPtrElectLeadersRequest(), 2)
			return c.Node(order[0]).AwaitPartition(t, topic, 0, nil).Leader == order[0]
		})
	}
	leadWith(2, 1, 3)
	restored.Stop(t)
	putBack(l, restored)
	l.StartAll()
	leadWith(3, 1, 2)

	var keys []string
	conn, end := bt.Dial(t, restored.Addr), lab.WireClient{T: t, Node: restored, Topic: topic}.LogEnd()
	next := int64(0)
	bt.Eventually(t, "the log is read", func() bool {
		if p := conn.FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{Offset: next}))[0]; p.ErrorCode == 0 {
			records, after, err := bt.Delivered(p, next)
			l.Check(err)
			for _, r := range records {
				keys = append(keys, string(r.Key))
			}
			next = after
		}
		return next >= end
	})
	bt.RequireSlice(t, "the committed keys", slices.Compact(keys), []string{"committed", "last"})
}

// storedKeys lists the keys and markers in a node's replica, without repetitions of the last key.
func storedKeys(t *testing.T, n *bt.Node, topic bt.Topic) string {
	conn := bt.Dial(t, n.Addr)
	defer conn.NetConn.Close()
	var keys []string
	for next := int64(0); ; {
		batches, err := bt.DecodeBatches(conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: next}))[0].RecordBatches)
		if err != nil || len(batches) == 0 {
			return strings.Join(slices.Compact(keys), " ")
		}
		for _, b := range batches {
			for _, r := range b.Records {
				if b.Attributes&bt.ControlBit != 0 {
					r.Key = []byte("marker")
				}
				keys = append(keys, string(r.Key))
			}
			next = b.BaseOffset + int64(b.LastOffsetDelta) + 1
		}
	}
}
