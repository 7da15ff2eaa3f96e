package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestT50MarkerLostInAnUncleanElectionIsWrittenAgain(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	leader, follower, third := c.Node(1), c.Node(2), c.Node(3)
	topic := c.NewTopic(t, map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, []int32{1, 2})
	x := &bt.Transactor{Topic: topic, ID: "lost", MayBreak: true}
	anywhere := func(what string, request func() int16, nodes ...*bt.Node) {
		bt.Eventually(t, what, func() bool {
			nodes = append(nodes[1:], nodes[0])
			x.Conn = bt.Dial(t, nodes[0].Addr)
			return request() == bt.ErrNone
		})
	}
	anywhere("init", func() int16 { return x.Init(600_000) }, c.Nodes...)
	anywhere("produce", func() int16 { return x.Produce(12, "committed") }, leader)
	follower.Kill(t)
	anywhere("commit", func() int16 { return x.End(5, true) }, leader, third)
	anywhere("the markers are written", func() int16 { return x.Init(600_000) }, leader, third)

	leader.Kill(t)
	follower.Restart(t)
	bt.Eventually(t, "the rescue is logged", func() bool { return strings.Contains(follower.Log(), "a hanging transaction was ended") })
	p := bt.Dial(t, follower.Addr).FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{}))[0]
	records, _, err := bt.Delivered(p, 0)
	bt.Want(t, "records, last stable offset", fmt.Sprint(len(records), p.LastStableOffset, err), "1 2 <nil>")
}

func TestT61UncleanElectionCommitsNoAbortedTransaction(t *testing.T) {
	t.Parallel()
	l := &lab.Lab{Cluster: newPatientCluster(t), T: t}
	l.StartAll()
	configs := map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
	c := checker.OpenLostMarkers(l, l.NewTopic(t, configs, []int32{1, 2}, []int32{3, 1}))

	l.Node(2).Kill(t)
	c.GoOn()
	l.Node(1).Kill(t)
	l.Node(2).Restart(t)
	c.Verify()
}

// The logs of three nodes go back. They keep meta/, since without a reboot the newest cluster state wins only if all start within 3 s.
func TestT61RestoredClusterCommitsNoAbortedTransaction(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	l := &lab.Lab{Cluster: bt.NewCluster(t, 4), T: t}
	l.StartAll()
	newest := l.Controller(t, l.Nodes[0])
	older := l.Others(newest)
	a, b := older[0].ID, older[1].ID
	c := checker.OpenLostMarkers(l, l.NewTopic(t, nil, []int32{a, b, older[2].ID}, []int32{newest.ID, a, b}))

	snapshots := map[*bt.Node]string{}
	for _, n := range older {
		snapshots[n] = t.TempDir()
		n.Stop(t)
		l.Check(os.CopyFS(snapshots[n], os.DirFS(n.DataDir)))
	}
	l.StartAll()
	c.GoOn()

	for _, n := range l.Nodes {
		n.Kill(t)
	}
	for n, snapshot := range snapshots {
		l.Check(os.RemoveAll(filepath.Join(snapshot, "meta")))
		l.Check(os.CopyFS(filepath.Join(snapshot, "meta"), os.DirFS(filepath.Join(n.DataDir, "meta"))))
		l.Check(os.RemoveAll(n.DataDir))
		l.Check(os.CopyFS(n.DataDir, os.DirFS(snapshot)))
	}
	l.StartAll()
	c.Verify()
}

func TestT61OlderStateCommitsNoLaterTransaction(t *testing.T) {
	t.Parallel()
	l := &lab.Lab{Cluster: bt.NewCluster(t, 1), T: t}
	l.StartAlone()
	n, saved := l.Nodes[0], t.TempDir()
	state := filepath.Join(n.DataDir, "meta")
	x := bt.Dial(t, n.Addr).NewTransactor(l.NewTopic(t, nil, []int32{n.ID}))
	write := func(value string) {
		x.Conn = bt.Dial(t, n.Addr)
		bt.Want(t, "add", x.Add(), bt.ErrNone)
		bt.Want(t, "produce", x.Produce(9, value), bt.ErrNone)
	}

	write("committed")
	bt.Want(t, "commit", x.End(3, true), bt.ErrNone)
	n.Stop(t)
	l.Check(os.CopyFS(saved, os.DirFS(state)))
	n.Restart(t)
	write("never committed")

	n.Stop(t)
	l.Check(errors.Join(os.RemoveAll(state), os.RemoveAll(state+".copy"), os.CopyFS(state, os.DirFS(saved))))
	l.Set("transaction.max.timeout.ms", "1000") // This is also how often hanging transactions are looked for.
	n.Restart(t)

	conn := bt.Dial(t, n.Addr)
	var records []bt.Record
	l.Await("the transaction ends", func() bool {
		p := conn.FetchParts(bt.CommittedFetch(x.Topic, bt.FetchFrom{}))[0]
		records, _, _ = bt.Delivered(p, 0)
		return p.ErrorCode == bt.ErrNone && p.LastStableOffset == p.HighWatermark
	})
	bt.Want(t, "committed records", len(records), 1)
}
