package partition

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// readTo follows the log as a subscriber does.
func (c *testCluster) readTo(nodeID int, from, end int64) (list []string) {
	for n := c.nodes[nodeID]; from < end; {
		p := must(await(n, func(done func(Page, error)) {
			n.client.Read(ReadRequest{Shard: c.id, Offset: from, Isolation: ReadCommitted, Wait: true}, nil, done)
		}))
		list, from = append(list, values(p)...), p.Next
	}
	return list
}

// strand adds a batch that is committed, and whose acknowledgement is lost.
func (c *testCluster) strand(a *author, values ...string) {
	committed := make(chan struct{})
	c.nodes[0].intercept(func(serve func(appendReply), _ appendReply) {
		serve(func(AppendResponse, error) { close(committed) })
	})
	a.add(values...)
	<-committed
}

func TestAppendAndReadThroughANonLeaderAcrossALeaderChange(t *testing.T) {
	for name, nodeID := range map[string]int{"from a node without a replica": 2, "from the next leader": 1} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t)
			a, read := c.newAuthor(nodeID), make(chan []string)
			go func() { read <- c.readTo(2, 0, 6) }()
			a.add("a", "b")
			a.expect(t, "0=a", "1=b")
			c.strand(a, "c", "d")
			a.add("e")
			if len(a.outcomes) > 0 {
				t.Fatal("acknowledged early:", <-a.outcomes)
			}
			c.fence(0)
			a.expect(t, "2=c", "3=d", "4=e")
			a.add("f")
			a.expect(t, "5=f")
			want := strings.Fields("0=a 1=b 2=c 3=d 4=e 5=f")
			if tailed, again := <-read, c.readTo(0, 0, 6); !slices.Equal(tailed, want) || !slices.Equal(again, want) {
				t.Errorf("a waiting reader got %v, and one at the old leader %v", tailed, again)
			}
			if state := c.shard(1).State(); state.LogEnd != 6 || state.LeaderEpoch == 0 {
				t.Errorf("the new leader has %+v", state)
			}
		})
	}
}

func TestBatchAfterAnAbandonedOneIsNoRepeat(t *testing.T) {
	c := newTestCluster(t)
	a := c.newAuthor(2)
	a.add("a")
	a.expect(t, "0=a")
	c.strand(a, "stale")
	a.add("fresh")
	a.node.do(func() {
		a.prepare = func() {
			a.prepare = func() {}
			a.Abandon(func(value string) bool { return value == "stale" })
		}
	})
	c.fence(0)
	a.expect(t, "stale: "+ErrShed.Error(), "2=fresh")
}

func TestFullDiskShedsOnlyWhatIsExpendable(t *testing.T) {
	c := newTestCluster(t)
	a, full := c.newAuthor(2), true
	c.nodes[0].intercept(func(serve func(appendReply), reply appendReply) {
		if full {
			full = false
			reply(AppendResponse{Full: true}, nil)
		} else {
			serve(reply)
		}
	})
	a.add("expendable", "a", "expendable", "bb")
	shed := "expendable: " + ErrShed.Error()
	a.expect(t, shed, shed, "0=a", "1=bb")
	if got := fmt.Sprint(c.readTo(2, 0, 2)); got != "[0=a 1=bb]" {
		t.Errorf("the log has %s", got)
	}
}

func TestAppenderEndsWithItsEpochOrTopic(t *testing.T) {
	c := newTestCluster(t)
	a, other := c.newAuthor(0), c.newAuthor(2)
	a.LeaderEpoch = 0
	a.add("a")
	a.expect(t, "0=a")
	c.fence(0)
	a.add("late")
	other.add("b")
	other.expect(t, "1=b")
	a.node.do(a.Close)
	a.expect(t, "late: "+ErrClosed.Error())

	must(c.client.DeleteTopics(t.Context(), cluster.DeleteTopics{IDs: []model.TopicID{c.id.Topic}}))
	other.add("c")
	other.expect(t, "c: "+ErrClosed.Error())
	read := func(done func(Page, error)) { other.client.Read(ReadRequest{Shard: c.id}, nil, done) }
	if _, err := await(other.node, read); !errors.Is(err, rpc.ErrGone) {
		t.Errorf("a read of a deleted topic got %v", err)
	}
}

func TestLeaderTailsWithoutCallsOrAllocations(t *testing.T) {
	c := newTestCluster(t)
	a, leader := c.newAuthor(0), c.nodes[0]
	a.add("a")
	a.expect(t, "0=a")
	var p Page
	var ok bool
	c.nodes[1].do(func() { _, ok = c.nodes[1].client.Tail(c.id, 0, ReadCommitted, nil) })
	if ok {
		t.Error("a follower served a read")
	}
	leader.do(func() { p, ok = leader.client.Tail(c.id, 1, ReadCommitted, nil) })
	a.add("b")
	a.expect(t, "1=b")
	if id := <-leader.advanced; !ok || p.Next != 1 || id != c.id {
		t.Errorf("got %+v, %v, and heard of %v", p, ok, id)
	}
	leader.do(func() {
		allocations := testing.AllocsPerRun(1000, func() { p, _ = leader.client.TryRead(c.id, 0, ReadCommitted, p.Records) })
		if got := fmt.Sprint(values(p), a.committed); got != "[0=a 1=b] [0=a 1=b]" || allocations > 0 {
			t.Errorf("read and committed %s, with %v allocations", got, allocations)
		}
	})
}

func TestLargeRecordsSpanBatchesAndPages(t *testing.T) {
	c := newTestCluster(t)
	a := c.newAuthor(2)
	var added, want []string
	for i := range 8 {
		added = append(added, strings.Repeat(fmt.Sprint(i), i*100_000))
		want = append(want, fmt.Sprintf("%d=%s", i, added[i]))
	}
	a.add(added...)
	a.expect(t, want...)
	var replayed []string
	must(await(a.node, func(done func(bool, error)) {
		a.client.Replay(Position{c.id, 1, -1}, new(bool), func(r *model.Record) bool {
			replayed = append(replayed, fmt.Sprintf("%d=%s", r.Offset, r.Value))
			return true
		}, func() { done(true, nil) })
	}))
	if !slices.Equal(replayed, want[1:]) {
		t.Errorf("replayed %.10q", replayed)
	}
}

func TestLocate(t *testing.T) {
	c := newTestCluster(t)
	a := c.newAuthor(2)
	a.add("a", "bb")
	a.expect(t, "0=a", "1=bb")
	c.fence(0)
	a.add("ccc")
	a.expect(t, "2=ccc")
	f := func(offset int64, epoch int32, want int64) {
		t.Helper()
		for _, n := range c.nodes[1:] {
			got := must(await(n, func(done func(Location, error)) { n.client.Locate(Position{c.id, offset, epoch}, nil, done) }))
			if got != (Location{Offset: want, LastStable: 3, HighWatermark: 3, LogEnd: 3, LeaderEpoch: 1}) {
				t.Errorf("offset %d of epoch %d from node %d: %+v", offset, epoch, n.ID, got)
			}
		}
	}
	f(1, -1, 1)
	f(math.MaxInt64, -1, 3)
	f(3, 0, 2) // the old leader's record 2 was lost
	f(-1500, -1, 1)
	f(-9000, -1, 3)
}

func TestAppendCheckedBeforeAFencingIsRefused(t *testing.T) {
	c := newTestCluster(t)
	sender, record := c.nodes[2], AppendRecord(nil, &model.Record{Value: []byte("a")})
	f := func(version uint64, want error) {
		t.Helper()
		q := AppendRequest{Shard: c.id, Version: version, Producer: Producer{ID: -1}, Records: record}
		_, err := await(sender, func(done func(AppendResponse, error)) {
			AppendCall.Call(sender.RPC, sender.loop, rpc.Node(0), q, done)
		})
		if !errors.Is(err, want) {
			t.Errorf("version %d: got %v, want %v", version, err, want)
		}
	}
	a := c.newAuthor(2)
	a.add("a")
	a.expect(t, "0=a")
	old := c.machine.Image().Version
	must(c.client.AllocateProducerIDs(t.Context(), cluster.AllocateProducerIDs{}))
	f(old, nil)
	c.fence(2)
	f(old, rpc.ErrRetry)
	f(c.machine.Image().Version, nil)
}

func FuzzRecordsOfAPeer(f *testing.F) {
	f.Add(AppendRecord(nil, &model.Record{Offset: 1, TimestampDelta: 2, Key: []byte{}, Value: []byte("v"), ProtocolData: []byte("p")}))
	f.Add([]byte(strings.Repeat("\xff", 40)))
	f.Fuzz(func(t *testing.T, b []byte) {
		var r model.Record
		if rest := b; NextRecord(&rest, &r) && !slices.Equal(AppendRecord(nil, &r), b[:RecordSize(&r)]) {
			t.Errorf("%x came back as %+v", b, r)
		}
	})
}
