package partition

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"millrace/engine"
	"millrace/engine/model"
)

// transactor writes transactions at node 0, as the Kafka server does.
type transactor struct {
	Submission
	c         *testCluster
	sequences map[int64]int32
}

func (x *transactor) run(submit func() error) {
	must(await(x.c.nodes[0], func(done appendReply) {
		x.done = done
		x.append = engine.Append{Loop: x.c.nodes[0].client.sink, Owner: x, ExpectedEpoch: anyEpoch, RequireHighWatermark: true}
		if err := submit(); err != nil {
			done(AppendResponse{}, err)
		}
	}))
}

func (x *transactor) write(producer int64, value string) {
	x.run(func() error {
		ticket, sequence := x.c.shard(0).Ticket(), x.sequences[producer]
		x.sequences[producer]++
		x.records, x.count, x.append.Ticket = AppendRecord(nil, &model.Record{Value: []byte(value)}), 1, &ticket
		x.append.Header = model.AppendHeader{
			Flags: model.FlagTransactional, ProducerID: producer, BaseSequence: sequence, LastSequence: sequence,
		}
		return x.c.shard(0).Submit(&x.append, x)
	})
}

func (x *transactor) end(producer int64, commit bool) {
	x.run(func() error {
		return x.c.shard(0).SubmitMarker(&x.append, &engine.Marker{Marker: model.Marker{Commit: commit}, ProducerID: producer})
	})
}

func (c *testCluster) newTransactor() *transactor {
	a := c.newAuthor(2)
	a.add("first") // returns once the leader is established
	a.expect(c.t, "0=first")
	return &transactor{c: c, sequences: map[int64]int32{}}
}

func TestCommittedReadShowsNeitherOpenNorAbortedRecords(t *testing.T) {
	c := newTestCluster(t)
	x, a, remote := c.newTransactor(), c.newAuthor(0), c.nodes[2]
	f := func(isolation Isolation, from int64, want string) {
		t.Helper()
		p := must(await(remote, func(done func(Page, error)) {
			remote.client.Read(ReadRequest{Shard: c.id, Offset: from, Isolation: isolation}, nil, done)
		}))
		if got := fmt.Sprint(values(p), p.Next, p.Limit, p.HighWatermark); got != want {
			t.Errorf("isolation %d from %d: got %s, want %s", isolation, from, got, want)
		}
	}
	x.write(10, "aborted")
	x.write(11, "committed")
	a.add("plain")
	a.expect(t, "3=plain")
	f(ReadUncommitted, 0, "[0=first 1=aborted 2=committed 3=plain] 4 4 4")
	f(ReadCommitted, 0, "[0=first] 1 1 4")
	f(ReadCommitted, 2, "[] 2 1 4")
	a.node.do(func() {})
	if a.committed != nil {
		t.Errorf("%v was offered to the tail ahead of an open transaction", a.committed)
	}
	replayed := 0
	must(await(remote, func(done func(bool, error)) {
		visit := func(*model.Record) bool { replayed++; return true }
		remote.client.Replay(Position{c.id, 0, -1}, new(bool), visit, func() { done(true, nil) })
	}))
	if replayed != 4 {
		t.Errorf("replayed %d records", replayed)
	}

	waiting := make(chan []string)
	go func() { waiting <- c.readTo(2, 1, 8) }()
	x.end(10, false)
	f(ReadCommitted, 1, "[] 2 2 5")
	x.write(10, "again")
	x.end(11, true)
	x.end(10, true)
	if got := fmt.Sprint(<-waiting); got != "[2=committed 3=plain 5=again]" {
		t.Errorf("a waiting reader got %s", got)
	}
	c.fence(0)
	f(ReadCommitted, 0, "[0=first 2=committed 3=plain 5=again] 8 8 8")
}

// There are more transactions than the engine lists at once.
func TestCommittedReadAgreesWithAModel(t *testing.T) {
	const producers, steps = 3, 1500
	c := newTestCluster(t)
	x, random := c.newTransactor(), rand.New(rand.NewPCG(1, 2))
	var open [producers][]int64
	var committed []int64
	for offset := int64(1); offset <= steps+producers; offset++ {
		p := random.IntN(producers)
		if offset > steps {
			p = int(offset % producers)
		} else if len(open[p]) == 0 || random.IntN(2) == 0 {
			x.write(int64(10+p), "v")
			open[p] = append(open[p], offset)
			continue
		}
		commit := random.IntN(3) == 0
		x.end(int64(10+p), commit)
		if commit {
			committed = append(committed, open[p]...)
		}
		open[p] = nil
	}
	slices.Sort(committed)
	for from := int64(1); from < steps; from += 37 {
		var want []string
		for _, offset := range committed {
			if offset >= from {
				want = append(want, fmt.Sprint(offset, "=v"))
			}
		}
		if got := c.readTo(2, from, steps+producers+1); !slices.Equal(got, want) {
			t.Fatalf("from %d:\ngot  %v\nwant %v", from, got, want)
		}
	}
}
