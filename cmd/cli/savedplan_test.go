package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestSavedPlanFitsOrIsRefused(t *testing.T) {
	tp := topicPartition{"t", 0}
	var (
		now     *partitionView
		pl      *planner
		view    *dirView
		a, b, c *dataDir
	)
	f := func(want string, change func()) {
		t.Helper()
		a, b, c = &dataDir{broker: 1, path: "/a"}, &dataDir{broker: 1, path: "/b"}, &dataDir{broker: 3, path: "/c"}
		b.SpareBytes, c.SpareBytes = 100, 100
		view = &dirView{dirs: []*dataDir{a, b, c}, replicas: map[replicaName]storedReplica{{tp, 1}: {dir: a, bytes: 100}}}
		pl = &planner{clusterView: &clusterView{partitions: []partitionView{{topicPartition: tp, Leader: 1, Replicas: []int32{1, 2}}}},
			dirs: view}
		now = &pl.partitions[0]
		change()
		saved := savedPlan{Moves: []move{{topicPartition: tp, From: []int32{1, 2}, To: []int32{1, 3}}},
			DirMoves: []dirMove{{topicPartition: tp, Broker: 1, From: "/a", To: "/b"}}}
		rest, err := saved.remaining(pl)
		got := fmt.Sprintf("%d and %d left", len(rest.Moves), len(rest.DirMoves))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	place := func(r storedReplica) { view.replicas[replicaName{tp, 1}] = r }
	f("1 and 1 left", func() {})
	f("1 and 1 left", func() { now.Replicas, now.Adding, now.Removing = []int32{1, 3, 2}, []int32{3}, []int32{2} })
	f("1 and 1 left", func() { place(storedReplica{dir: a, future: b}) })
	f("0 and 1 left", func() { now.Replicas = []int32{1, 3} })
	f("1 and 0 left", func() { place(storedReplica{dir: b}) })
	f("no partition t-0", func() { pl.partitions = nil })
	f("is on [1 2 4], not on [1 2]", func() { now.Replicas = []int32{1, 2, 4} })
	f("being moved to [1 2 4]", func() { now.Replicas, now.Adding = []int32{1, 2, 4}, []int32{4} })
	f("offline", func() { now.Leader = -1 })
	f("broker 3 is down", func() { view.dirs = view.dirs[:2] })
	f("not in /a", func() { place(storedReplica{}) })
	f("being moved to /d", func() { place(storedReplica{dir: a, future: &dataDir{path: "/d"}}) })
	f("/b on broker 1 has failed or is cordoned", func() { b.cordoned = true })
	f("/b on broker 1 has room for only 99 B", func() { b.SpareBytes-- })
	f("/c on broker 3 has room for only 99 B", func() { c.SpareBytes-- })
}

func TestDrainRunsOnlyItsOwnSavedPlan(t *testing.T) {
	t.Parallel()
	s := &secured{T: t, dir: t.TempDir()}
	at := " --timeout 1m --broker " + serve(t, s.dir+"/a,"+s.dir+"/b").address
	s.want(0, "", "", "topic create t -p 4"+at)
	s.want(0, "2 replicas to move(?s:.*)--plan .*/plan --execute", "", "cluster drain 1 DIR/b --keep-free 1 --save DIR/plan"+at)
	s.want(1, "is a plan of `cluster drain 1 .*/b`", "", "cluster drain 1 DIR/a --plan DIR/plan --execute"+at)
	s.want(1, "not of `cluster balance`", "", "cluster balance --plan DIR/plan --execute"+at)
	s.write("foreign", strings.Replace(s.read("plan"), `"cluster_id": "`, `"cluster_id": "other`, 1))
	s.want(1, "for the cluster \"other", "", "cluster drain 1 DIR/b --plan DIR/foreign --execute"+at)
	s.write("damaged", s.read("plan")[:50])
	s.want(1, "not a file that --save wrote", "", "cluster drain 1 DIR/b --plan DIR/damaged"+at)
	s.want(2, "--save cannot be combined with --execute", "", "cluster drain 1 DIR/b --save DIR/plan --execute"+at)
	s.want(2, "--plan cannot be combined with --by", "", "cluster balance --plan DIR/plan --by bytes"+at)
	s.want(0, "2 replicas to move(?s:.*)is drained", "", "cluster drain 1 DIR/b --keep-free 1 --plan DIR/plan --execute"+at)
	s.want(0, "0 replicas to move(?s:.*)is drained", "", "cluster drain 1 DIR/b --keep-free 1 --plan DIR/plan --execute"+at)
}
